/* event.c - what Lua sees of an event besides its values. */
#include <stdio.h>

#include "scripting/binding/base/types.h"
#include "scripting/binding/events/events.h"

void holt__push_event_id(lua_State *L, uint64_t boot, uint64_t sequence) {
  char id[40];
  snprintf(id, sizeof id, "%016llx-%llu", (unsigned long long)boot, (unsigned long long)sequence);
  lua_pushstring(L, id);
}

void holt__push_event(lua_State *L, const struct holt_event *event) {
  char boot[17];
  snprintf(boot, sizeof boot, "%016llx", (unsigned long long)event->boot);
  lua_createtable(L, 0, 8);
  holt__push_event_id(L, event->boot, event->sequence);
  lua_setfield(L, -2, "id");
  holt__set_buf(L, "subject", holt_buf(event->subject, event->subject_len));
  holt__set_text(L, "origin", event->origin);
  holt__set_text(L, "boot", boot);
  holt__set_integer(L, "sequence", event->sequence);
  holt__set_number(L, "age", (lua_Number)holt_event_age_ms(event) / 1000.0);
  holt__set_integer(L, "hops", event->hops);
  holt__set_bool(L, "late", event->late);
  uint8_t flags = holt_event_flags(event);
  if ((flags & HOLT_EVENT_IMPORTED) != 0) {
    holt__set_bool(L, "imported", true);
    holt__set_bool(L, "retained", (flags & HOLT_EVENT_RETAINED) != 0);
  }
}
