# build/counted/keelson: the shipped program, with the code that handles API objects compiled to count its steps.
COUNTED_DIRS := $(addprefix core/lib/,base codec) $(addprefix core/kube/,cel client dra machine_api quota schema volume) \
    $(addprefix core/controlplane/,api controllers scheduler) $(addprefix core/node/,dns ingress kubelet oci service_proxy) \
    drivers/rules
COUNTED_OBJECTS := $(patsubst %.c,$(BUILD)/counted/obj/%.o,$(filter $(COUNTED_DIRS:%=%/%),$(CORE) $(DRIVERS)))
CFLAGS_counted := -Og -g1 -w -fPIE -fno-omit-frame-pointer -fsanitize-coverage=trace-pc
$(foreach f,base codec,$(BUILD)/counted/obj/core/lib/$(f)/%.o): CFLAGS_counted += -O1
# As under ASan, every block comes from counters.c, not from slabs.
$(BUILD)/counted/obj/core/lib/base/mem.o: CFLAGS_counted += -D__SANITIZE_ADDRESS__ \
    $(foreach f,malloc calloc realloc free,-D$(f)=counted_$(f))
$(BUILD)/counted/obj/tests/%.o: CFLAGS_counted := -O2 -fPIE -fno-builtin -fno-omit-frame-pointer
$(BUILD)/counted/obj/%.o: %.c $(LIBRARIES)
	@echo "  CC      $(@:$(BUILD)/%=%)" && mkdir -p $(@D)
	@$(CC_ship) $(CPPFLAGS) $(CFLAGS) $(CFLAGS_counted) $(DEPENDENCIES) -c $< -o $@
$(BUILD)/counted/keelson: private LDFLAGS_$(ARCH) += -Wl,--wrap=memcpy,--wrap=memset,--wrap=store_stats
$(BUILD)/counted/keelson: $(COUNTED_OBJECTS) $(BUILD)/counted/obj/tests/cluster/cost/counters.o $(BUILD)/obj/schema_tables.o \
    $(BUILD)/core_main.a $(filter-out $(call core_archives,$(BUILD),$(filter core/%,$(COUNTED_DIRS))),$(below_ship))
	@echo "  LD      $@" && $(call LINK_ship,$^)
-include $(wildcard $(COUNTED_OBJECTS:.o=.d))
