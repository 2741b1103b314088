--- The name under which `holt workflow check` of every release finds the audit in a running node.
return require("holt.workflow.deploy.audit")
