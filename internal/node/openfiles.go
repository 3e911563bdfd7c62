package node

// Shares of the files that a node may have open (Config.FilesMax): an eighth for the engine's
// tables, a sixteenth for connections from other nodes. Clients have a good half
// (portmux.ConnsMax), the log and files that are being written the rest.
const (
	tablesUpperMax  = 16_000
	inboundUpperMax = 512
	inboundLowerMax = 16
	inboundPerNode  = 5

	tablesDivisor  = 8
	inboundDivisor = 16
)

// tablesMax returns how many tables the engine may keep open.
func tablesMax(filesMax int) int {
	return int(max(shareOf(int64(filesMax), tablesDivisor, tablesUpperMax), 1))
}

// inboundMax returns how many connections from other nodes may be open in a cluster of so
// many nodes.
func inboundMax(filesMax, nodes int) int {
	share := int(shareOf(int64(filesMax), inboundDivisor, inboundUpperMax))
	return max(share, inboundLowerMax, inboundPerNode*nodes)
}
