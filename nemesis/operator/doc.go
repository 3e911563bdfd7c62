// Command operator tests features together. From a seed it draws set-ups of clusters, and for
// each a series of the guides' procedures. It carries these out with the program that users get,
// while clients write, and sometimes makes a tired operator's mistakes first.
//
//	go run ./nemesis/operator -program ./miruvor -out DIR
//
//	seed ── plan.go ──▶ scripts: a set-up and its steps, until every pair is covered
//	                       │ one cluster each
//	    procedures.go ── commands ──▶ nodes ◀── writes ── owners, each with a ledger
//	                                    └── reads after each step ──▶ check.go
//
// Invariants:
//
//  1. The plan is a pure function of the seed and the features. The run is not.
//  2. After a step, each owner reads exactly what its ledger allows, on every node, and no key of
//     another owner.
//  3. A write leaves a ledger only if the operator asked for that, or a command said that it may
//     be lost. A command that refuses changes no ledger.
//  4. A linearizable read is repeated after an error, but never after a wrong answer.
//
// Like nemesis, it runs in namespaces of its own, and has the same exit codes.
package main
