// Package etcdflags translates etcd's flags, environment variables and configuration file
// into settings of miruvor start.
//
// It owns a table of all flags of etcd 3.7 with what each does here, and the rules by which
// several of them become one setting. It reads no file and starts nothing.
//
//		arguments, variables, file ──> Values ──Translate──> settings, and what is ignored
//
//	 1. What etcd's users rely on for safety is never dropped in silence: such a flag is
//	    translated or refused.
//	 2. A flag that has etcd's default value is as good as none: it is neither refused nor
//	    reported.
package etcdflags
