/* One controller on a scripted transport: the test is the API server. */
#ifndef TESTS_UNIT_CTL_UNIT_FIXTURE_H
#define TESTS_UNIT_CTL_UNIT_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "tests/unit/kube/client/script.h"
#include "controlplane/controllers/ctl_int.h"

struct unit_fixture {
    struct script s;
    struct cache_set *caches;
    struct ctl ctl;
    char events[8192]; /* what was told in Events so far */
};

void unit_open(struct unit_fixture *f); /* then set what the controller needs in f->ctl, and start it */
void unit_start(struct unit_fixture *f, ctl_start_fn *start);
void unit_close(struct unit_fixture *f);
/* Time passes; Events are taken. */
void unit_pass(struct unit_fixture *f, int64_t ms);
/* Answers the list of a path (the controller has asked for it) and lets time pass. */
void unit_list(struct unit_fixture *f, const char *path, int revision, const char *items);
/* The same with copies of an item, in which # becomes its number, and @ that many bytes of array elements. */
void unit_list_large(struct unit_fixture *f, const char *path, const char *item, int count, size_t bytes);
/* An event on the watch of a path. */
void unit_event(struct unit_fixture *f, const char *path, const char *type, const char *object);
/* The open write whose path begins so, or NULL. */
struct script_call *unit_write(struct unit_fixture *f, const char *method, const char *path);

#endif
