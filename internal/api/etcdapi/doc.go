// Package etcdapi serves etcd's v3 gRPC API, with etcd's own message types, from a
// kv.Store.
//
// It owns no data and resolves no conflicts: a handler translates a request into calls of
// the store, and the store's response into etcd's. It adds the etcd features that the
// store lacks: sorting and filtering ranges, reading long ones in pages, etcd's error
// texts. docs/reference/etcd.md lists what still differs from etcd.
//
//	connection → grpcserver → admitter → middleware → handler → kv.Store, kv.Maintainer
//
// The admitter refuses requests and ends streams (admitter.go). The middleware counts
// responses and recovers from panics (middleware.go). Most calls are for the KV
// service: its responses encode themselves (reply.go), and its requests are decoded by
// hand (decode.go). All others use protobuf's generated code.
//
//  1. An error has etcd's text if etcd has one for it, since clients compare texts.
//     errors.go has the only table.
//  2. A request that is not understood completely has no effect.
//  3. The revision in a header is at or above all others in the response.
//  4. Memory is bounded by limits for requests, pages and streams. Only the response to
//     a range without a limit is as long as the range.
//
// Source: etcd's rpc.proto and documentation of its API (etcd.io/docs/v3.6).
package etcdapi
