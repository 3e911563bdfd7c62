// Package feature says what this release adds to the one before, and when a cluster of both may use
// that. It is pure, and anyone may call it.
//
// Each node tells its peers one number, its level. It has all features up to that level. The level
// of a cluster is the lowest of all its members, also of those that are down.
//
//	greetings ──> placement.Levels ──> the cluster's level ──> Feature.Check
//
// Invariants:
//
//  1. A node works only with its own release and the one before. Package node refuses other peers,
//     so no code asks whether they have a feature.
//  2. A released level never changes its meaning. All features that a release adds share one level.
//  3. A higher level alone bars no downgrade. Only a format does.
//
// To add a feature, give it a constant here and a row in docs/reference/versions.md, and call Check
// before each use. After a release, raise Previous and FormatMin, and delete its features.
//
// Source: decision 74 (docs/decisions).
package feature
