---@meta
-- luacheck: ignore 241
-- The C side of export, import, backup, restore and recover.

---@class holt.core
local core = {}

---A snapshot of the state that a node has applied.
---@class holt.Copy: userdata
---@field read fun(self: holt.Copy, bytes: integer): string|nil, holt.Error? The next piece as base64; "" at the end.
---@field size fun(self: holt.Copy): integer Bytes in all.
---@field close fun(self: holt.Copy)

---@param node holt.Node
---@return holt.Copy|nil
---@return holt.Error? err
function core.cluster_copy(node) end

---@class holt.JournalsBackup Until its first read has ended, the journals drop no entry and save no cursor.
---@field read fun(self: holt.JournalsBackup): string|nil, holt.Error? The next bytes; "" at the end. It waits for a worker.
---@field close fun(self: holt.JournalsBackup)

---@param node holt.Node
---@return holt.JournalsBackup|nil
---@return holt.Error? err
function core.journals_backup(node) end

---@class holt.JournalsRestore Only `install` changes what a node finds in the directory. A failure closes it.
---@field feed fun(self: holt.JournalsRestore, bytes: string): true|nil, holt.Error?
---@field finish fun(self: holt.JournalsRestore): true|nil, holt.Error?
---@field install fun(self: holt.JournalsRestore): true|nil, holt.Error?
---@field replaced_path fun(self: holt.JournalsRestore): string|nil After `install`: the directory that has the old journals, if any.
---@field close fun(self: holt.JournalsRestore)

---@param directory string
---@param may_replace? boolean
---@param has_new_key? boolean
---@return holt.JournalsRestore|nil
---@return holt.Error? err exists, locked
function core.journals_restore(directory, may_replace, has_new_key) end

---A snapshot of one object.
---@class holt.View: userdata
---@field read fun(self: holt.View, bytes: integer): string, boolean Key, value and marks, each "<s4"; "" at the end.
---@field close fun(self: holt.View)

---@param node holt.Node
---@param name string
---@param with_initial? boolean Also the keys that `initial` has set.
---@return holt.View|nil view nil: there is no such object.
---@return table|holt.Error|nil about kind, options, size, marks, leased, number, now.
function core.object_view(node, name, with_initial) end

---A state outside of any cluster, read from a folder (load) or from the bytes of a copy (feed, finish).
---@class holt.State: userdata
---@field load fun(self: holt.State, folder: string): true|nil, holt.Error?
---@field feed fun(self: holt.State, bytes: string): true|nil, holt.Error?
---@field finish fun(self: holt.State): true|nil, holt.Error?
---@field about fun(self: holt.State): table
---@field settle fun(self: holt.State, folder: string, cluster: string, is_replaced?: boolean, above?: integer): true|nil, holt.Error?
---@field close fun(self: holt.State)

---@return holt.State
function core.state_new() end

---@param bytes string
---@return string
function core.to_base64(bytes) end

---@param text string
---@return string|nil bytes nil: the text is not base64.
function core.from_base64(text) end

---@param text string
---@return string|nil bytes The 4 of IPv4 or the 16 of IPv6; nil: `inet_pton` refuses the text.
function core.ip_bytes(text) end

---@param bytes string
---@return string
function core.to_hex(bytes) end

---@param text string
---@return string|nil bytes nil: the text is not hex.
function core.from_hex(text) end

---@param algorithm holt.HashAlgorithm
---@param text string
---@return string
function core.digest(algorithm, text) end

---@param algorithm holt.HashAlgorithm
---@param key string
---@param text string
---@return string
function core.hmac(algorithm, key, text) end

---@class holt.CoreHash
---@field update fun(self: holt.CoreHash, text: string)
---@field digest fun(self: holt.CoreHash): string

---@param algorithm holt.HashAlgorithm
---@return holt.CoreHash
function core.hash(algorithm) end

---Compares in a time that depends only on the lengths.
---@param a string
---@param b string
---@return boolean
function core.is_same_secret(a, b) end

---@param count integer
---@return string
function core.random_bytes(count) end

---Make an empty file that only this user can read.
---@param folder string
---@param name string
---@return true|nil
---@return holt.Error? err
function core.file_begin(folder, name) end

---Sync a file, then rename it to `to`.
---@param folder string
---@param name string
---@param to string
---@return true|nil
---@return holt.Error? err
function core.file_settle(folder, name, to) end

---If this process is root's, give the files that it makes from now on in a data directory to the directory's owner.
---@param folder string
---@return boolean is_chosen False if this process is not root's, or the directory is root's or missing.
function core.make_files_for_owner(folder) end

---The user id of the owner of a file or directory, or nil if it is missing. Links are followed.
---@param path string
---@return integer|nil
function core.file_owner(path) end
