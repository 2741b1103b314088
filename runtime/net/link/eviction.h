/* eviction.h - keeps the memory of all links of a node below max_link_memory. */
#ifndef HOLT_LINK_EVICTION_H
#define HOLT_LINK_EVICTION_H

/* The function of the post `eviction` in struct holt_links. */
void holt__links_evict(void *links);

#endif /* HOLT_LINK_EVICTION_H */
