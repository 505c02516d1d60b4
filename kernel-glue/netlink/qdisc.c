/* See qdisc.h. */
#include "kernel-glue/netlink/qdisc.h"

#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/pkt_cls.h>
#include <linux/rtnetlink.h>
#include <linux/tc_act/tc_mirred.h>

#include "kernel-glue/netlink/netlink.h"

enum { REQUEST_BYTES = 1024, BURST_LEAST = 32 << 10, BURST_MOST = 1 << 28, QUEUE_BYTES = 96 << 10 };

static size_t begin(struct buf *out, uint16_t type, struct tcmsg info, const char *kind)
{
    buf_init(out, REQUEST_BYTES);
    size_t at = netlink_begin(out, type, NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL, 1,
                              &info, sizeof info);
    netlink_put_cstr(out, TCA_KIND, kind);
    return at;
}

int qdisc_limit(int fd, int index, uint64_t bytes_per_s, struct err *err)
{
    struct buf out;
    const uint64_t tenth = bytes_per_s / 10;
    const uint32_t burst = tenth < BURST_LEAST  ? BURST_LEAST
                           : tenth > BURST_MOST ? BURST_MOST
                                                : tenth;
    const struct tc_tbf_qopt bucket = {
        .rate = {.rate = bytes_per_s < UINT32_MAX ? bytes_per_s : UINT32_MAX,
                 .linklayer = TC_LINKLAYER_ETHERNET},
        .limit = QUEUE_BYTES + burst / 2};
    size_t at = begin(&out, RTM_NEWQDISC,
                      (struct tcmsg){.tcm_ifindex = index, .tcm_parent = TC_H_ROOT}, "tbf");
    size_t options = netlink_nest(&out, TCA_OPTIONS);
    netlink_put(&out, TCA_TBF_PARMS, &bucket, sizeof bucket);
    netlink_put(&out, TCA_TBF_RATE64, &bytes_per_s, sizeof bytes_per_s);
    netlink_put_u32(&out, TCA_TBF_BURST, burst);
    netlink_nest_end(&out, options);
    int rc = netlink_finish(fd, &out, at, err);
    return rc < 0 ? err_wrap(err, rc, "token bucket (sch_tbf)") : 0;
}

int qdisc_divert(int fd, int index, int ifb, struct err *err)
{
    struct buf out;
    const uint32_t ingress = TC_H_MAJ(TC_H_INGRESS);
    const struct tcmsg queue = {
        .tcm_ifindex = index, .tcm_handle = ingress, .tcm_parent = TC_H_INGRESS};
    const struct tcmsg filter = {
        .tcm_ifindex = index, .tcm_parent = ingress, .tcm_info = htons(ETH_P_ALL)};
    const struct tc_u32_sel all = {.flags = TC_U32_TERMINAL};
    const struct tc_mirred redirect = {
        .action = TC_ACT_STOLEN, .eaction = TCA_EGRESS_REDIR, .ifindex = (uint32_t)ifb};
    size_t at = begin(&out, RTM_NEWQDISC, queue, "ingress");
    int rc = netlink_finish(fd, &out, at, err);
    if (rc < 0)
        return err_wrap(err, rc, "sch_ingress");
    at = begin(&out, RTM_NEWTFILTER, filter, "u32");
    size_t options = netlink_nest(&out, TCA_OPTIONS);
    netlink_put(&out, TCA_U32_SEL, &all, sizeof all);
    size_t actions = netlink_nest(&out, TCA_U32_ACT), first = netlink_nest(&out, 1);
    netlink_put_cstr(&out, TCA_ACT_KIND, "mirred");
    size_t parameters = netlink_nest(&out, TCA_ACT_OPTIONS);
    netlink_put(&out, TCA_MIRRED_PARMS, &redirect, sizeof redirect);
    netlink_nest_end(&out, parameters);
    netlink_nest_end(&out, first);
    netlink_nest_end(&out, actions);
    netlink_nest_end(&out, options);
    rc = netlink_finish(fd, &out, at, err);
    return rc < 0 ? err_wrap(err, rc, "cls_u32 with act_mirred") : 0;
}
