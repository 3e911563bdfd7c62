// Package feature has the table of all that an earlier release does not know, and decides what a
// cluster of several releases may use. It is pure, and anyone may call it.
//
// Each node tells its peers one number, its level. It has all features up to that level.
//
//	greetings ──> placement.Levels ──> Support ──> Has, Check
//
// Workers, replicas and node.Node each have the current Support.
//
// Invariants:
//
//  1. A released level never changes its meaning. All features that a release adds share one new
//     level. Up to 21, a level was also the number of the highest kind of log entry.
//  2. No other package compares levels to decide what it may use.
//  3. A higher level alone bars no downgrade. Only the use of a feature does.
//
// To add a feature, give it a constant and a row in table.go, and a row in
// docs/reference/versions.md. Call Has or Check before each use. If it has a format, store the
// map of placement.Map.Use before the first.
package feature
