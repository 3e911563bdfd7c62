package process

import "log/slog"

// filesWanted is how many files a node needs if it has many clients and much data.
const filesWanted = 512

// shareFiles returns how many files each node of the process may have open, 0 if that is
// unknown. It warns if they are few.
func shareFiles(nodes int, logger *slog.Logger) int {
	each := filesMax() / nodes
	if each > 0 && each < filesWanted {
		logger.Warn("few files may be open, so the node can fail when it has many clients or "+
			"much data; raise the limit (ulimit -n, LimitNOFILE in a unit of systemd)",
			"limit", filesMax(), "wanted", filesWanted*nodes)
	}
	return each
}
