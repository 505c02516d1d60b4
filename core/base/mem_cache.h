/* The freed blocks that mem.c keeps for reuse. */
#ifndef BASE_MEM_CACHE_H
#define BASE_MEM_CACHE_H

/* Gives this thread's blocks back to the system. */
void mem_cache_release(void);

#endif
