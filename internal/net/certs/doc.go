// Package certs has the certificates of a process and creates its TLS configurations.
//
// It owns the PEM files: it reads them, and again when they change. It also creates
// authorities and certificates, and explains failed handshakes in plain words.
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
//  2. The certificate of a client or node is always verified. An invalid one ends the
//     handshake, even where none is required.
//  3. At the port for nodes, both sides need the certificate of a server. So clients'
//     certificates don't open that port, even with the same authority.
package certs
