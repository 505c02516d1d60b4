/* Small programs for world_test.c, whose simulated processes execute the test itself. */
#ifndef TESTS_SIM_WORLD_TEST_PROGRAMS_H
#define TESTS_SIM_WORLD_TEST_PROGRAMS_H

enum { WRITTEN_BYTES = 4096 };

/* If argv[0] names one, runs it and exits with 0 or an errno. */
void programs_run(char **argv);

#endif
