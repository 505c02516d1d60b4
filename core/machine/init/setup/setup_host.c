/* The setup step that settles the machine's identity and, unless that is provisional, mounts its
 * writable directories. See lib/port/boot.h. */
#include <unistd.h>

#include "drivers/host/host_paths.h"
#include "drivers/host/host_quota.h"
#include "drivers/host/identity.h"
#include "drivers/host/storage_names.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/base/version.h"
#include "lib/port/file.h"
#include "machine/config/config.h"
#include "machine/init/setup/setup_int.h"

static int write_os_release(struct err *err)
{
    char text[2 * VERSION_TEXT_BYTES + 64];
    STR_MUST_FORMAT(text, sizeof text,
                    "ID=keelson\nNAME=Keelson\nVERSION_ID=%s\nPRETTY_NAME=\"Keelson %s\"\n",
                    keelson_version, keelson_version);
    return file_write_atomic(FILE_HERE, HOST_RUN_DIR "/os-release", str_of(text), 0644, err);
}

static int write_line(const char *path, const char *text, struct err *err)
{
    char line[HOST_NAME_BYTES + 1];
    STR_MUST_FORMAT(line, sizeof line, "%s\n", text);
    return file_write_atomic(FILE_HERE, path, str_of(line), 0644, err);
}

static int mount_paths(const char *state_dir, const struct host_identity *id, struct err *err)
{
    struct err why = {0};
    if (host_quota_begin(state_dir, &why) < 0)
        log_warn("hostPaths can fill the disk until the next boot: %s", why.text);
    int rc = write_line(HOST_RUN_DIR "/machine-id", id->machine_id, err);
    if (rc == 0)
        rc = write_line(HOST_RUN_DIR "/hostname", id->name, err);
    if (rc == 0)
        rc = write_os_release(err);
    if (rc == 0)
        rc = host_paths_mount(state_dir, err);
    if (rc == 0 && storage_names_write("/", id->machine_id, &why) < 0)
        log_warn("iSCSI, NVMe and NFS lack this node's name until the next boot: %s", why.text);
    return rc;
}

static int resolve(const struct setup *s, struct host_identity *ret_identity, struct err *err)
{
    struct host_identity_sources sources = {.configured_name = s->in.name};
    if (s->in.dhcp_name)
        sources.dhcp_name = config_name_ok(str_of(s->in.dhcp_name)) ? s->in.dhcp_name : "";
    int rc = file_open_dir(FILE_HERE, s->in.directory, &sources.state_fd, err);
    if (rc < 0)
        return rc;
    rc = file_open_dir(FILE_HERE, "/sys", &sources.sys_fd, err);
    if (rc == 0) {
        rc = host_identity_resolve(&sources, ret_identity, err);
        close(sources.sys_fd);
    }
    close(sources.state_fd);
    return rc;
}

int setup_host(struct setup *s, struct err *err)
{
    struct host_identity id;
    struct err paths = {0};
    int rc = resolve(s, &id, err);
    if (rc < 0)
        return rc;
    bool failed = !id.provisional && mount_paths(s->in.directory, &id, &paths) < 0;
    step_result_put(s->result, &(struct boot_result){.name = str_of(id.name),
                                                     .provisional = id.provisional,
                                                     .problem = str_of(failed ? paths.text : "")});
    return 0;
}
