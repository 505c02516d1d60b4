/*
 * _FORTIFY_SOURCE for musl, which ignores it. image/libraries/deps.mk includes each header of this
 * directory at the end of musl's header of the same name. A call that would pass the end of an
 * object whose size the compiler knows, at compile time or at run time, stops the process.
 */
#ifndef CHECKED_BOUNDS_H
#define CHECKED_BOUNDS_H

#define CHECKED_FUNCTION extern __inline__ __attribute__((always_inline, gnu_inline, artificial))
/* Declares unchecked_NAME, which is the library's function. */
#define CHECKED_ORIGINAL(name) extern __typeof__(name) unchecked_##name __asm__(#name)

#define CHECKED_BOUND(bound, size) \
    ((bound) != __SIZE_MAX__ && (size) > (bound) ? __builtin_trap() : (void)0)
/* Bytes may span the members of a struct. A string must stay in its member. */
#define CHECKED_BYTES(p, size)  CHECKED_BOUND(__builtin_dynamic_object_size(p, 0), size)
#define CHECKED_STRING(p, size) CHECKED_BOUND(__builtin_dynamic_object_size(p, 1), size)

#endif
