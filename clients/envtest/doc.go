// Package envtest runs controller-runtime's envtest, with which Kubernetes operators are tested,
// with Miruvor's binary in the place of etcd's. TestMove moves two API servers from etcd to it.
//
// It needs kube-apiserver in PATH. MIRUVOR and ETCD name programs to run instead of building them.
package envtest
