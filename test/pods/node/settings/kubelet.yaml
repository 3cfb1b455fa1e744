apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: "unix://@NODE@/containerd.sock"
tlsCertFile: "@NODE@/node.crt"
tlsPrivateKeyFile: "@NODE@/node.key"
authentication:
  x509:
    clientCAFile: "@NODE@/ca.crt"
clusterDomain: cluster.local
clusterDNS: ["@HOST@"]
resolvConf: ""

# The kubelet takes the machine as it is.
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: @FILES@
imageGCHighThresholdPercent: 100
evictionHard:
  memory.available: 100Mi
  nodefs.available: 100Mi
  imagefs.available: 100Mi
