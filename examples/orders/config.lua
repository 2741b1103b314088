-- The settings of the service, from the environment. A secret NAME is in the file that NAME_FILE names, or else in the variable NAME.
-- `holt reload` reads the files again.
local holt = require "holt"

local function required(name)
  local value = os.getenv(name)
  return value ~= "" and value or error(("set the environment variable %s"):format(name), 0)
end

local function secret(name)
  local path = os.getenv(name .. "_FILE")
  local value = path and assert(holt.file.read(path)):gsub("[\r\n]+$", "") or os.getenv(name)
  return value ~= "" and value or error(("set %s, or %s_FILE to a file that is not empty"):format(name, name), 0)
end

-- The client reads its password itself, for each connection. It may have none, as on a Unix socket.
local function password(name)
  local path = os.getenv(name .. "_FILE")
  return path and { file = path } or os.getenv(name) and { env = name }
end

return {
  listen = os.getenv("ORDERS_LISTEN") or "127.0.0.1:8080",
  admin_token = secret("ADMIN_TOKEN"),
  webhook_secret = secret("WEBHOOK_SECRET"),
  database_url = required("DATABASE_URL"),
  database_password = password("DATABASE_PASSWORD"),
  payments_url = required("PAYMENTS_URL"),
  payments_key = secret("PAYMENTS_KEY"),
}
