# The unit tests once more, linked with the objects and the libc of the shipped binary, for an architecture
# whose sanitizers cannot run here: $(BUILD)/tests/unit/DIR/NAME_test. tests/unit/arm64_long.py runs them.
CMOCKA := $(DEPS)/cmocka
# Without these, its header guesses the size of a pointer from glibc.
CMOCKA_FLAGS := -fPIE -isystem $(CMOCKA)/include -D_UINTPTR_T -include stdint.h
CMOCKA_HAS := SIGNAL_H STRINGS_H INTTYPES_H SIGLONGJMP STRSIGNAL GCC_THREAD_LOCAL_STORAGE
$(CMOCKA)/cmocka.o: | $(LIBRARIES)
	@tests/lib/debian_source cmocka $(@D)
	@$(CC_ship) -O1 -w -D_GNU_SOURCE $(CMOCKA_HAS:%=-DHAVE_%) $(CMOCKA_FLAGS) -c $(@D)/src/cmocka.c -o $@

shipped_obj = $(patsubst %.c,$(BUILD)/obj/%.o,$(1))
SHIPPED_SUPPORT := $(call shipped_obj,tests/lib/cmocka_skip.c tests/lib/hwcap_mask.c tests/lib/steps.c)
SHIPPED_OBJECTS := $(call shipped_obj,$(UNIT) $(UNIT_LIB)) $(SHIPPED_SUPPORT)
$(SHIPPED_OBJECTS): CFLAGS_ship := -O0 $(CMOCKA_FLAGS)
$(SHIPPED_OBJECTS): | $(CMOCKA)/cmocka.o
shipped_archives = $(patsubst $(BUILD)/asan/%,$(BUILD)/%,\
    $(subst /crypto.a,/obj/crypto.a,$(subst /tls.a,/obj/tls.a,$(subst /fd.a,/obj/fd.a,$(call archives_of,$(1))))))

# muldefs: a test may replace one function of an object of libc.a.
define shipped_program
$(BUILD)/$(1:.c=): $(call shipped_obj,$(1) $(call support_of,$(1))) \
    $(SHIPPED_SUPPORT) $(CMOCKA)/cmocka.o $(call shipped_archives,$(1))
	@mkdir -p $$(@D) && $$(call LINK_ship,$$^) -Wl,-S,-z,muldefs,--wrap=_cmocka_run_group_tests,--wrap=getauxval $$(LDFLAGS_$$(@F))
endef
$(foreach t,$(UNIT),$(eval $(call shipped_program,$(t))))
