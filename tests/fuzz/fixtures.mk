# Sources that are linked into a fuzz target besides its own. UNIT_LIB is the Makefile's list of unit test fixtures.
fixtures_bgp_session_fuzz := tests/unit/bgp/router.c
fixtures_cri_fuzz := $(filter tests/unit/node/%,$(UNIT_LIB))
