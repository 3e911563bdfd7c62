package settings

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/server"
	"github.com/miruvor/miruvor/internal/server/nodelog"
)

// auditToStderr is the value of --audit-log for the log of the process.
const auditToStderr = "stderr"

// OpenAudit opens the audit log of the settings, if any. log is the process's log. Call
// close after the last request.
func (s *signInOptions) OpenAudit(
	c *server.InstanceConfig, log *nodelog.Log,
) (closeLog func(), err error) {
	switch s.auditLog {
	case "":
		return func() {}, nil
	case auditToStderr:
		c.Users.AuditLog = log
		return func() {}, nil
	}
	file, err := openAuditFile(s.auditLog)
	if err != nil {
		return nil, fmt.Errorf("--audit-log: %w", err)
	}
	audit := nodelog.New(file, func(w io.Writer) slog.Handler {
		return slog.NewJSONHandler(w, nil)
	})
	c.Users.AuditLog = audit
	c.AuditDropped = prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "miruvor_audit_dropped_lines_total",
		Help: "Lines of the audit log that were dropped, because its file could not be written " +
			"fast enough.",
	}, func() float64 { return float64(audit.Unread()) })
	return func() {
		audit.Close()
		_ = file.file.Close() // all that could be written is written
	}, nil
}

// auditFile is a file that others may rename or delete: it then creates a new one. Only
// one goroutine uses it.
type auditFile struct {
	path string
	file *os.File
	// looked is the time of the last check of the path.
	looked time.Time
}

// lookPause is the time between two checks whether the file has been renamed.
const lookPause = time.Second

func openAuditFile(path string) (*auditFile, error) {
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	return &auditFile{path: path, file: file, looked: time.Now()}, err
}

// Write implements io.Writer.
func (f *auditFile) Write(line []byte) (int, error) {
	if time.Since(f.looked) > lookPause {
		f.looked = time.Now()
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
