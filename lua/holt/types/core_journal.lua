---@meta
-- luacheck: ignore 241
-- The C side of journals: runtime/scripting/binding/journal.

---@class holt.core
local core = {}

---@param node holt.Node
---@param options table name, authors, author_names, one_way, entry_bytes_max, keep_ms, keep_entries, keep_bytes, confirmers, needs_majority
---@return userdata|nil box
---@return holt.Error? err locked, wrong_version, corrupt, io, disk_full, permission, closed; try again after busy and again
function core.journal_open(node, options) end

---@param node holt.Node
---@return string[]|nil names The journals in the node's folder, open or not.
---@return holt.Error? err
function core.journal_names(node) end

---@param box userdata
---@param config table As for `journal_open`.
---@return true|nil
---@return holt.Error?
function core.journal_configure(box, config) end

---@param box userdata
---@return true ok Once emits under way are answered.
function core.journal_close(box) end

---@param box userdata
---@param name string
---@param payload string
---@param holders? integer
---@param timeout? number
---@param key? string
---@param needs_majority? boolean
---@return string|nil hash
---@return holt.Error? err
function core.journal_emit(box, name, payload, holders, timeout, key, needs_majority) end

---Wait for the other holders of a stored entry, as `journal_emit` does.
---@param box userdata
---@param hash string
---@param holders? integer
---@param timeout? number
---@param needs_majority? boolean
---@return string|nil hash
---@return holt.Error? err
function core.journal_confirm(box, hash, holders, timeout, needs_majority) end

---At most `max` entries from a position on that lie before `limit`. With an error the entry behind them could not be read.
---@param box userdata
---@param position integer
---@param max integer
---@param filter? string|table<string, boolean>
---@param limit? integer
---@param key? string
---@return table[]|nil entries
---@return integer|holt.Error next
---@return holt.Error? err
function core.journal_read(box, position, max, filter, limit, key) end

---As `journal_read`, but the loop reads no disk if the task can wait. The error `busy` means that retention is dropping the entry.
---@param box userdata
---@param position integer
---@param max integer
---@param filter? string|table<string, boolean>
---@param limit? integer
---@param key? string
---@param timeout? number
---@param reader? table As in `journal_wait`.
---@return table[]|nil entries
---@return integer|holt.Error next
---@return holt.Error? err
function core.journal_fetch(box, position, max, filter, limit, key, timeout, reader) end

---Wait while a worker looks up an entry, so that `journal_find_number` finds it in the system's cache.
---@param box userdata
---@param author string
---@param number integer
---@param timeout? number
---@return true|nil ok
---@return holt.Error? err
function core.journal_prefetch(box, author, number, timeout) end

---Wait until there is an entry at this position or behind it.
---@param box userdata
---@param position integer
---@param timeout? number
---@param reader? table The wait gives `closed` once its field `is_closed` is true.
---@return true|nil ok
---@return holt.Error? err
function core.journal_wait(box, position, timeout, reader) end

---Have each `journal_wait` look whether its reader is closed.
---@param box userdata
function core.journal_wake(box) end

---@param box userdata
---@param hash string
---@return integer|nil position
---@return holt.Error? err
function core.journal_find(box, hash) end

---@param box userdata
---@param author string
---@param number integer
---@return integer|nil position
---@return holt.Error? err
function core.journal_find_number(box, author, number) end

---@param box userdata
---@param seconds number
---@return integer position
function core.journal_find_time(box, seconds) end

---@param box userdata
---@return integer|nil first
---@return integer|holt.Error next
function core.journal_bounds(box) end

---@param box userdata
---@param name string
---@return integer|nil position
function core.journal_cursor(box, name) end

---@param box userdata
---@param name string
---@param position integer
---@return true|nil ok
---@return holt.Error? err
function core.journal_set_cursor(box, name, position) end

---Retention without a limit waits for this cursor from now on.
---@param box userdata
---@param name string
---@param position integer Where it waits while the cursor is not stored.
function core.journal_use_cursor(box, name, position) end

---Retention without a limit waits for this consumer group.
---@param box userdata
---@param id string
---@param position integer|nil With nil it waits for only one more minute.
function core.journal_move_group(box, id, position) end

---@param box userdata
---@param key string
---@return string|nil text
function core.journal_note(box, key) end

---@param box userdata
---@param key string
---@param text? string
---@return true|nil ok
---@return holt.Error? err
function core.journal_set_note(box, key, text) end

---@param box userdata
---@return holt.JournalStats|nil
---@return holt.Error? err
function core.journal_status(box) end

---@param box userdata
---@return holt.Head[]|nil
---@return holt.Error? err
function core.journal_authors(box) end

---What a journal knows of an author without reading its disk.
---@class holt.Tip
---@field author string
---@field index integer From 1 on, in the order in which the authors have arrived.
---@field sequence integer Of its newest entry.
---@field horizon integer Entries up to this number are gone.
---@field excused integer A neighbour has dropped the entries up to this number.
---@field forked boolean
---@field revision integer It rises with each change of any author.

---@param box userdata
---@param author string
---@return holt.Tip|nil tip Nil if the author is unknown.
function core.journal_tip(box, author) end

---A page of the authors that have changed since a revision, in the order of their revisions.
---@param box userdata
---@param revision integer
---@return holt.Tip[]|nil
---@return boolean|holt.Error has_more
function core.journal_tips(box, revision) end

---@param box userdata
---@param author string
---@return string|nil name Of the author's node.
function core.journal_node_of(box, author) end

---@param box userdata
---@param author string
---@param node string
---@return boolean|nil has_more Whether that node has entries of the author which are not here. Nil if it has not told.
function core.journal_holder_has_more(box, author, node) end

---@param box userdata
---@return boolean|nil
---@return holt.Error? err
function core.journal_is_writable(box) end

---What retention waits for before it frees space on a full disk, and what to do.
---@param box userdata
---@return string|nil hint Nil without retention.
function core.journal_room_hint(box) end

---@param box userdata
---@return integer|nil count The linked holders.
---@return holt.Error? err
function core.journal_holders(box) end

---What the author of an entry had seen of others, where it was news.
---@param box userdata
---@param position integer
---@return { author: string, sequence: integer, hash: string }[]|nil
---@return holt.Error? err
function core.journal_parents(box, position) end

---@param box userdata
---@param position integer
---@param max integer
---@return integer|nil next
---@return boolean|holt.Error is_end
---@return holt.Error? err
function core.journal_verify(box, position, max) end

---@param box userdata
---@return integer|nil bytes
---@return holt.Error? err
function core.journal_compact(box) end
