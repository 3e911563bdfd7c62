// Package grpcserver is a gRPC server for HTTP/2 that uses little CPU: a unary call
// takes about 3 µs under load, and 15 to 25 with grpc-go, which was most of the cost of
// a read (docs/decisions/0012-grpc-server.md).
//
// It owns connections, streams, flow control and the goroutines of handlers. It serves
// any service that protoc-gen-go-grpc generates: Server is a grpc.ServiceRegistrar.
// Header compression comes from golang.org/x/net. Requests that are not gRPC calls are
// relayed to an HTTP/1.1 server (http.go). Call runs a handler for a client of another protocol.
//
//	socket ──reader goroutine──> stream ──> handler goroutine
//	   ^                                         │ answer
//	   └── the first to come flushes <──── out buffer of the connection
//
// Each connection has a reader goroutine and each call a handler goroutine; there is no
// dedicated writer. A handler appends its response to the connection's buffer, yields,
// and then flushes the buffer, so that responses that are ready together share a system
// call. Frames are parsed in the read buffer without a copy. A call is its own context,
// and decoded headers are cached.
//
// It does not recover from a handler's panic and has no interceptors: callers can wrap
// the handlers that they register.
//
//  1. A handler's context ends with its stream, its deadline or its connection.
//  2. Memory is bounded: by the message limit for each call, by the window of a stream
//     for messages that wait for a handler, by outBytesMax for responses that a client
//     does not read, and by abandonedMax for handlers whose calls it has cancelled. At
//     either of the last two limits the server stops reading the connection. A unary call
//     fails if its message is not complete within messageTimeout, or if its client stops
//     reading the response while the server is busy, and releases its Slot.
//  3. A client that breaks the protocol gets a GOAWAY with the reason before it is
//     disconnected. GracefulStop announces itself before calls are refused.
//  4. Stop returns when no goroutine of the server is left.
//
// Sources: RFC 9113 (HTTP/2), RFC 7541 (HPACK), and gRPC's "PROTOCOL-HTTP2" and
// "keepalive" documents (github.com/grpc/grpc/tree/master/doc).
package grpcserver
