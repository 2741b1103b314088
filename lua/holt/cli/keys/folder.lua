--- The folder of an authority. Each file is written whole or not at all, and only this user can read it.
--
--     authority.key    the authority's private key, which makes certificates
--     authority.pem    its certificate
--     issued.ndjson    every certificate it has signed: see holt.cli.keys.index
--     revoked.crl      the list of revoked certificates
--     NAME.keys        what node NAME needs: its certificate and private key, authority.pem, revoked.crl
--
-- A failure stops the verb.
-- @module holt.cli.keys.folder
local core = require("holt.core")
local defer = require("holt.util.defer")
local file_of = require("holt.link.grants").file_of
local host_names = require("holt.cli.keys.hosts")
local index = require("holt.cli.keys.index")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local paths = require("holt.util.paths")
local shell = require("holt.util.shell")
local term = require("holt.cli.lib.term")
local transfer = require("holt.cli.lib.transfer")

local M = {}

local DEFAULT = "keys"
local LIST = "%-%-%-%-%-BEGIN X509 CRL%-%-%-%-%-.-%-%-%-%-%-END X509 CRL%-%-%-%-%-\n?"

M.DEFAULT = DEFAULT
M.FLAG = { "dir", value = "DIR", help = "directory of the certificate authority (default: keys)" }

---@class holt.KeysFolder
---@field path string
---@field issued holt.Issued[]
---@field private files userdata Locked until it is closed.
---@field private certificate string
---@field private key string
local Folder = {}
Folder.__index = Folder

local function must_read(path)
  local text, why = paths.read(path)
  return text or transfer.fail("%s", why)
end

---A word as a shell takes it.
---@param word string
---@return string
function M.quote(word)
  return word:find("^[%w@%%+=:,./_-]+$") and word or shell.quote(word)
end

---A command for this folder, to be typed next.
---@param path string
---@param words string
---@return string
function M.command(path, words)
  return ("holt keys %s%s"):format(words, path ~= DEFAULT and " --dir " .. M.quote(path) or "")
end

local function warn_shared(path)
  if core.path_is_shared(path) then
    term.say("warning: other users of this machine may look into %s, which holds private keys; chmod 700 %s", path, M.quote(path))
  end
end

local function lock(path)
  return transfer.must(core.keys_folder(path))
end

-- The files of an authority, in the order in which they are written: where there is a certificate, there is all else.
local FILES = { "authority.key", "issued.ndjson", "revoked.crl", "authority.pem" }

-- An authority is there already, or what is left of one.
local function refuse_old(path)
  local has_key, has_certificate = paths.read(path .. "/authority.key"), paths.read(path .. "/authority.pem")
  if has_certificate then
    transfer.fail("%s/authority.pem exists already, and is not replaced; %s issues a node's keys, --dir selects another directory", path,
      M.command(path, "issue NAME"))
  elseif has_key and (paths.read(path .. "/issued.ndjson") or "") ~= "" then
    transfer.fail("%s has a certificate authority whose certificate is missing; take authority.pem from a backup, or choose another --dir",
      path)
  elseif has_key then
    transfer.fail("%s/authority.key is left over from an unfinished authority, and has signed nothing; delete it and try again", path)
  end
end

---Make an authority in a folder that has none; returns its certificate's path.
---@param values table
---@return string folder
---@return string certificate
function M.create(values)
  local path = values.dir or DEFAULT
  local files <close> = lock(path)
  refuse_old(path)
  local certificate, key = core.keys_authority()
  local texts = { ["authority.key"] = key, ["issued.ndjson"] = "", ["authority.pem"] = certificate }
  texts["revoked.crl"] = transfer.must(core.keys_revoke(certificate .. key, {}, math.floor(core.wall())))
  for i, name in ipairs(FILES) do
    local ok, err = files:write(name, texts[name])
    if not ok then -- on a full disk, say: the next try begins anew
      for place = i, 1, -1 do
        files:remove(FILES[place])
      end
      transfer.fail("%s", tostring(err))
    end
  end
  warn_shared(path)
  return path, path .. "/authority.pem"
end

local function check_authority(path)
  local text, why = paths.read(path .. "/authority.pem")
  if not text and why:find("No such file", 1, true) then
    transfer.fail("there is no certificate authority in the directory %s; %s makes one", path, M.command(path, "init"))
  end
end

---The certificates that the authority of a folder has signed.
---@param values table
---@return holt.Issued[]
---@return string path
function M.issued(values)
  local path = values.dir or DEFAULT
  check_authority(path)
  local file = path .. "/issued.ndjson"
  return transfer.must(index.read(must_read(file), file)), path
end

---Open a folder to change it; locked until it is closed.
---@param values table
---@return holt.KeysFolder
function M.open(values)
  local path = values.dir or DEFAULT
  check_authority(path)
  local files = lock(path)
  local is_open = false
  local _ <close> = defer(function() -- `holt up` outlives a failure, and must not keep the lock.
    if not is_open then
      files:close()
    end
  end)
  local self = setmetatable({ path = path, files = files }, Folder)
  self.issued = M.issued(values)
  self.certificate, self.key = must_read(path .. "/authority.pem"), must_read(path .. "/authority.key")
  for name, text in pairs({ ["authority.pem"] = self.certificate, ["authority.key"] = self.key }) do
    local found, err = core.keys_read(text)
    if not found then
      transfer.fail("%s/%s: %s; take the file from a backup", path, name, tostring(err))
    end
  end
  warn_shared(path)
  is_open = true
  return self
end

function Folder:close()
  self.files:close()
end

Folder.__close = Folder.close

---The newest certificate of a name, or stop with the nearest name there is.
---@param issued holt.Issued[]
---@param name string
---@param path string
---@return holt.Issued
function M.find(issued, name, path)
  local near = options.nearest(name, lists.pluck(issued, "name"))
  return index.newest(issued, name) or transfer.fail("the authority in %s has no certificate for '%s'%s", path, name,
    near and (", did you mean %s?"):format(near) or ("; %s lists them"):format(M.command(path, "show")))
end

function Folder:save_index()
  transfer.must(self.files:write("issued.ndjson", index.write(self.issued)))
end

---Sign a certificate, and write the node's file; an older one is replaced.
---@param name string
---@param rules string
---@param days integer
---@param hosts? string[] Default: those of the name's previous certificate.
---@return string path
---@return holt.Issued
function Folder:issue(name, rules, days, hosts)
  hosts = hosts or host_names.of(index.newest(self.issued, name))
  local clash = host_names.clash(self.issued, name, hosts)
  if clash then
    transfer.fail("%s", clash)
  end
  local own = transfer.must(core.keys_issue(self.certificate .. self.key, name, rules, days, hosts))
  local made = transfer.must(core.keys_read(own)).certificates[1]
  local entry = { name = name, serial = made.serial, from = made.from, expires = made.expires, rules = made.rules }
  entry.hosts = hosts[1] and hosts
  table.insert(self.issued, entry)
  self:save_index() -- first: what is not in the index cannot be revoked
  local list = paths.read(self.path .. "/revoked.crl")
  if not list or not list:find(LIST) then
    list = self:write_list()
  end
  transfer.must(self.files:write(file_of(name), own .. self.certificate .. list))
  return self.path .. "/" .. file_of(name), entry
end

-- The files of nodes get the present list. What cannot be read is told and left.
function Folder:update_nodes(list)
  local seen = {}
  for _, entry in ipairs(self.issued) do
    local name = file_of(entry.name)
    local text, why = paths.read(self.path .. "/" .. name)
    if text and not seen[name] then
      transfer.must(self.files:write(name, text:gsub(LIST, ""):gsub("[^\n]$", "%0\n") .. list))
    elseif not text and not why:find("No such file", 1, true) then
      term.say("warning: %s; that file keeps the older revocation list", why)
    end
    seen[name] = true
  end
end

-- Lists are numbered by the time they are made, so that the numbers grow even where the last list is lost.
local function next_number(path)
  local found = core.keys_read(paths.read(path) or "")
  local last = found and found.lists[1] and found.lists[1].number or 0
  return math.max(math.floor(core.wall()), last + 1)
end

-- Expired certificates stay on the list, because a link outlasts the certificate with which it was made.
function Folder:write_list()
  local revoked = {}
  for _, entry in ipairs(self.issued) do
    if entry.revoked then
      revoked[#revoked + 1] = { serial = entry.serial, at = entry.revoked }
    end
  end
  local number = next_number(self.path .. "/revoked.crl")
  local list = transfer.must(core.keys_revoke(self.certificate .. self.key, revoked, number))
  transfer.must(self.files:write("revoked.crl", list))
  return list
end

---Revoke all certificates of a name, tell the other nodes' files, and remove the file of this one.
---@param name string
---@return string path Of the list.
---@return integer count How many were good until now.
function Folder:revoke(name)
  local now, count = core.wall(), 0
  for _, entry in ipairs(self.issued) do
    if entry.name == name and index.is_good(entry, now) then
      count = count + 1
    end
    if entry.name == name and not entry.revoked then
      entry.revoked = math.floor(now)
    end
  end
  self:save_index()
  local list = self:write_list()
  transfer.must(self.files:remove(file_of(name)))
  self:update_nodes(list)
  return self.path .. "/revoked.crl", count
end

return M
