// Package e2e runs etcd's end-to-end tests, unchanged, with Miruvor's binary in the place of
// etcd's. They come from the packages common and e2e of the module go.etcd.io/etcd/tests/v3.
//
// Every test has to pass, unless lists_linux_test.go gives a reason. Each runs in a process and a
// network of its own, because they all use the same ports. That needs Linux, with root or user
// namespaces, and curl.
//
//	go test -timeout 30m .                  all
//	go test -short .                        without the third kind of cluster in package common
//	go test -run /e2e.TestMemberReplace .   those that match
//	go test -run /NoMetricsMissing . -all   also internals and exceptions
//
// MIRUVOR names a program to test instead of this checkout. It may be an etcd.
package e2e
