# Sources that are linked into a fuzz target besides its own. UNIT_LIB is the Makefile's list of unit test fixtures.
fixtures_bgp_session_fuzz := tests/unit/node/bgp/router.c
fixtures_spend_try_fuzz := image/media/rpi4/spend_try.c
fixtures_cri_fuzz := $(filter tests/unit/node/kubelet/%,$(UNIT_LIB))

FUZZ_SIMULATION := tests/fuzz/simulation.c tests/sim/world/streams.c tests/fuzz/random.c
fixtures_api_request_fuzz := $(FUZZ_SIMULATION) $(wildcard tests/fuzz/api/request/*.c) tests/fuzz/child.c \
    tests/unit/controlplane/store/sim_disk.c tests/unit/lib/codec/zone_files.c
fixtures_backup_transfer_fuzz := $(FUZZ_SIMULATION) tests/unit/controlplane/store/sim_disk.c
fixtures_etcd_request_fuzz := $(FUZZ_SIMULATION) tests/unit/controlplane/store/sim_disk.c
fixtures_http2_client_fuzz := $(FUZZ_SIMULATION) tests/fuzz/wire/http2_script.c
fixtures_layer_fuzz := tests/fuzz/child.c
fixtures_restic_supplement_fuzz := tests/fuzz/child.c
fixtures_upstream_http2_fuzz := $(fixtures_http2_client_fuzz)
