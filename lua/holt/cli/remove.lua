--- holt remove: see holt.cli.lib.objects.
return require("holt.cli.lib.objects").remove
