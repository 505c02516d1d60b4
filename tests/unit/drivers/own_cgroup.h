/* Covers the machine's cgroup2 with a new cgroup, in a mount namespace of this process, so that
 * /kubepods is the test's own. It is removed at exit. Call it once; it aborts on failure. */
#ifndef TESTS_UNIT_DRIVERS_OWN_CGROUP_H
#define TESTS_UNIT_DRIVERS_OWN_CGROUP_H

void own_cgroup_root(void);

#endif
