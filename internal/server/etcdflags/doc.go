// Package etcdflags translates etcd's flags, environment variables and configuration file
// into settings of miruvor start.
//
// It owns a table of all flags of etcd 3.7 with what each does here, and the rules by which
// several of them become one setting. It starts nothing.
//
//	arguments, variables, file ──> Values ──Translate──> settings, and what is ignored
//
// Invariants:
//
//  1. A flag that matters for safety is translated or refused, never silently ignored.
//  2. A flag set to etcd's default counts as absent: it is neither refused nor reported.
package etcdflags
