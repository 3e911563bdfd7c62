// Package auth stores the cluster's users and roles, and authenticates and authorizes calls.
//
// The rules are etcd's: a user has roles, a role has permissions to read or write keys
// and ranges, and the role root may do everything. They are one record in the
// system shard, to which changes are appended (record.go). Each node polls it twice a second.
//
//	API ── Credentials in the context ──> Guard ──> node
//	                                        │ who is it, and may they?
//	                                      Keeper ──> the record with users and roles
//
// Guard.Front also reports each call to package meter and to the audit log.
//
// Invariants:
//
//  1. Both APIs are served over a Guard, and nothing else reaches the node.
//  2. Once a revocation is acknowledged, no node grants the permission. A node that can't
//     reach the system shard for longer than ViewTTL allows only stale reads, and renewals
//     of tenants' leases. A node that is partitioned at the moment authentication is enabled
//     finds out only when it reaches a node that knows (missed.go).
//  3. A node refreshes the rules before it denies a call, so grants take effect
//     everywhere at once.
//  4. Passwords are stored as bcrypt hashes. Neither they nor tokens are logged.
//  5. The view that permits a call also chooses its tenant (route.go), and a request stays on one
//     shard (session.go). A tenant's user is never root, and has no rights once it is deleted.
//  6. Tenants belong to package tenancy. The record has only the ID of each user's tenant, and a
//     view joins it with a shard map that is at least as new (catalog.go).
//
// A request that was authorized before a change of the rules may still execute after it.
package auth
