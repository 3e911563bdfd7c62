// Package envtest runs controller-runtime's envtest, with which Kubernetes operators are tested,
// with Miruvor's binary in the place of etcd's.
//
// It needs kube-apiserver in PATH. MIRUVOR names a program to test instead of this checkout.
package envtest
