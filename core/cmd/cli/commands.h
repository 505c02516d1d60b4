/* The commands of core/cmd/cli. The table (table.h) describes each. */
#ifndef CLI_COMMANDS_H
#define CLI_COMMANDS_H

#include "cmd/cli/args.h"

int config_new_main(const struct args *a);
int config_put_main(const struct args *a);
int config_validate_main(const struct args *a);
int config_keys_main(const struct args *a);
int token_create_main(const struct args *a);
int token_list_main(const struct args *a);
int token_delete_main(const struct args *a);
int access_issue_main(const struct args *a);
int access_renew_main(const struct args *a);
int access_list_main(const struct args *a);
int access_revoke_main(const struct args *a);
int access_prepare_recovery_main(const struct args *a);
int access_recover_main(const struct args *a);
int dev_up_main(const struct args *a);
int dev_stop_main(const struct args *a);
int dev_start_main(const struct args *a);
int dev_kubeconfig_main(const struct args *a);
int dev_down_main(const struct args *a);
int dev_list_main(const struct args *a);
int health_main(const struct args *a);
int acknowledge_main(const struct args *a);
int ui_main(const struct args *a);
int logs_main(const struct args *a);
int support_bundle_main(const struct args *a);
int rescue_config_main(const struct args *a);
int rescue_revert_main(const struct args *a);
int rescue_unlock_main(const struct args *a);
int firewall_confirm_main(const struct args *a);
int reboot_main(const struct args *a);
int shutdown_main(const struct args *a);
int reset_main(const struct args *a);
int upgrade_check_main(const struct args *a);
int upgrade_start_main(const struct args *a);
int upgrade_status_main(const struct args *a);
int upgrade_pause_main(const struct args *a);
int upgrade_resume_main(const struct args *a);
int upgrade_cancel_main(const struct args *a);
int upgrade_rollback_main(const struct args *a);
int backup_main(const struct args *a);
int backup_list_main(const struct args *a);
int restore_main(const struct args *a);
int objects_list_main(const struct args *a);
int objects_restore_main(const struct args *a);
int image_load_main(const struct args *a);
int image_list_main(const struct args *a);
int image_remove_main(const struct args *a);
int disk_usage_main(const struct args *a);
int files_list_main(const struct args *a);
int files_copy_main(const struct args *a);
int files_remove_main(const struct args *a);
int volume_list_main(const struct args *a);
int volume_export_main(const struct args *a);
int volume_import_main(const struct args *a);
int volume_undelete_main(const struct args *a);
int volume_purge_main(const struct args *a);
int volume_promote_main(const struct args *a);
int volume_points_main(const struct args *a);
int volume_restore_main(const struct args *a);
int pcap_main(const struct args *a);
int container_wait_main(const struct args *a);
int uninstall_main(const struct args *a);
int envtest_command(const struct args *a);
int completion_main(const struct args *a);
int options_main(const struct args *a);
int version_main(const struct args *a);
int help_main(const struct args *a);

#endif
