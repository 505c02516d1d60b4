/* The freed blocks that mem.c keeps for reuse. */
#ifndef BASE_MEM_CACHE_H
#define BASE_MEM_CACHE_H

/* Gives this thread's blocks back to the system, and the free pages of its slabs. */
void mem_cache_release(void);
/* Gives back the blocks that this thread has not needed since the last call, down to the usual 2
 * MiB. From the first call on, it keeps up to 32 MiB, so call it regularly. */
void mem_cache_trim(void);

#endif
