package server

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/server/nodelog"
)

// openAuditLog sets c.Auth.AuditLog, if c asks for one.
func (s *Server) openAuditLog(
	c *config.Resolved, stderr *nodelog.Log, registry *prometheus.Registry,
) error {
	switch c.AuditLog {
	case "":
		return nil
	case "stderr":
		c.Auth.AuditLog = stderr
		return nil
	}
	file, err := openAuditFile(c.AuditLog)
	if err != nil {
		return fmt.Errorf("--audit-log: %w", err)
	}
	audit := nodelog.New(file, func(w io.Writer) slog.Handler {
		return slog.NewJSONHandler(w, nil)
	})
	c.Auth.AuditLog = audit
	s.cleanups = append(s.cleanups, audit.Close, func() {
		_ = file.file.Close() // all that could be written is written
	})
	return registry.Register(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "miruvor_audit_dropped_lines_total",
		Help: "Lines of the audit log that were dropped, because its file could not be written " +
			"fast enough.",
	}, func() float64 { return float64(audit.Unread()) }))
}

// auditFile is a file that others may rename or delete: it then creates a new one. Only
// one goroutine uses it.
type auditFile struct {
	path string
	file *os.File
	// checked is the time of the last check of the path.
	checked time.Time
}

// rotationCheckInterval is how often a write checks whether the file was rotated.
const rotationCheckInterval = time.Second

func openAuditFile(path string) (*auditFile, error) {
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	return &auditFile{path: path, file: file, checked: time.Now()}, err
}

// Write implements io.Writer.
func (f *auditFile) Write(line []byte) (int, error) {
	if time.Since(f.checked) > rotationCheckInterval {
		f.checked = time.Now()
		f.follow()
	}
	return f.file.Write(line)
}

// follow creates a new file if the path no longer leads to the current one.
func (f *auditFile) follow() {
	there, err := os.Stat(f.path)
	own, ownErr := f.file.Stat()
	if err == nil && ownErr == nil && os.SameFile(there, own) {
		return
	}
	next, err := openAuditFile(f.path)
	if err != nil {
		return // it continues with the old one
	}
	_ = f.file.Close() // all that could be written is written
	f.file = next.file
}
