/* What a Node shows of `cloud.provider: external`. Source: k8s.io/cloud-provider/api. */
#ifndef CLIENT_CLOUD_PROVIDER_H
#define CLIENT_CLOUD_PROVIDER_H

#define CLOUD_UNINITIALIZED_TAINT "node.cloudprovider.kubernetes.io/uninitialized"
#define CLOUD_PROVIDED_NODE_IP    "alpha.kubernetes.io/provided-node-ip"
/* Of a Service whose load balancer a cloud controller manager provides. */
#define CLOUD_BALANCER_FINALIZER "service.kubernetes.io/load-balancer-cleanup"
/* The machine's own addresses, with commas, on each Node whose status.addresses are the cloud's.
 * Its tunnels use them. */
#define CLOUD_MACHINE_IPS "machine.keelson.dev/node-ips"

#endif
