// Package certs manages a process's certificates and builds its TLS configurations.
//
// It loads the PEM files and reloads them when they change. It also issues CAs and
// certificates, and explains failed handshakes.
//
//	files ─▶ Source ─┬▶ ServerConfig   the port for clients
//	                 ├▶ Peers          the port for nodes, in both directions
//	                 └▶ metrics        when the certificates expire
//	flags ─▶ ClientOptions.Config      a command that calls a server
//
// Invariants:
//
//  1. New connections use the last valid content of the files. Invalid files are logged
//     and change nothing. Open connections stay.
//  2. A client's certificate is always verified. An invalid one ends the handshake, even
//     where none is required. Nodes verify each other as Peers.Verification says.
//  3. On the peer port both sides need a server certificate, so a client certificate is
//     rejected there even if it has the same CA, unless the node itself has a DialCert.
package certs
