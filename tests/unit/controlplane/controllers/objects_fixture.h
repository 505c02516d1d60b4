/* Short forms over unit_fixture.h. JSON is written with ' for ", and an object's uid is its name
 * unless it has one. */
#ifndef TESTS_UNIT_CTL_OBJECTS_FIXTURE_H
#define TESTS_UNIT_CTL_OBJECTS_FIXTURE_H

#include "unit_fixture.h"

#define OBJECTS_DELETED      ",'deletionTimestamp':'2023-11-14T22:13:20Z'" /* when the clock starts */
#define OBJECTS_DEFINITIONS  "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
#define OBJECTS_API_SERVICES "/apis/apiregistration.k8s.io/v1/apiservices"

/* Starts a controller, all of whose caches are empty. */
void objects_begin(struct unit_fixture *f, ctl_start_fn *start);
/* Answers the first list of each new cache with no items. */
void objects_sync(struct unit_fixture *f);
/* An event on the watch of a path, with the next resourceVersion. `change` lets time pass. */
void objects_send(struct unit_fixture *f, const char *path, const char *type, const char *format,
                  ...) PRINTF_LIKE(4, 5);
#define objects_change(f, ...) (objects_send(f, __VA_ARGS__), objects_wait(f, 0))
void objects_wait(struct unit_fixture *f, int seconds);

/* Answers the open request whose path begins so. */
void objects_reply(struct unit_fixture *f, const char *method, const char *path, int status,
                   const char *body);
/* The same with 200, for a request whose body must contain `part`. */
void objects_accept(struct unit_fixture *f, const char *method, const char *path, const char *part);

/* The CRD of the namespaced kind Thing in example.com, stored as v1. */
void objects_define(struct unit_fixture *f, const char *type, const char *more_versions);
/* The APIService of wardle.example.com/v1. If it is available, it serves Flunders with these verbs.
 */
void objects_aggregate(struct unit_fixture *f, bool available, const char *verbs);

#endif
