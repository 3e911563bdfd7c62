//go:build race

package etcdtest_test

// slow tests replay only a part of the walks, and each script with only one number of
// shards.
const slow = true
