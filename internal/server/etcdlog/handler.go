// Package etcdlog writes a node's log as etcd does: with its fields and formats, to its outputs.
// Package nodelog queues the lines in between.
package etcdlog

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/logutil"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// LevelFatal is the level of the error that ends the process.
const LevelFatal = slog.LevelError + 4

var levels = map[slog.Level]zapcore.Level{
	slog.LevelDebug: zap.DebugLevel, slog.LevelInfo: zap.InfoLevel, slog.LevelWarn: zap.WarnLevel,
	slog.LevelError: zap.ErrorLevel, LevelFatal: zap.FatalLevel,
}

type handler struct {
	core   zapcore.Core
	level  slog.Leveler
	isJSON bool
}

// NewHandler returns a handler that writes each line with one call, as JSON or else in the format
// "console". w must be safe for concurrent use.
func NewHandler(w io.Writer, level slog.Leveler, isJSON bool) slog.Handler {
	newEncoder := zapcore.NewConsoleEncoder
	if isJSON {
		newEncoder = zapcore.NewJSONEncoder
	}
	encoder := newEncoder(logutil.DefaultZapLoggerConfig.EncoderConfig)
	return handler{zapcore.NewCore(encoder, zapcore.AddSync(w), zap.DebugLevel), level, isJSON}
}

// Enabled implements slog.Handler.
func (h handler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= h.level.Level()
}

// Handle implements slog.Handler.
func (h handler) Handle(_ context.Context, r slog.Record) error {
	entry := zapcore.Entry{Level: levels[r.Level], Time: r.Time, Message: r.Message}
	if source := r.Source(); source != nil {
		entry.Caller = zapcore.NewEntryCaller(r.PC, source.File, source.Line, true)
	}
	fields := fieldsOf(slices.Collect(r.Attrs))
	if h.isJSON { // readers of miruvor start's log need it
		fields = append(fields, zap.String("time", r.Time.Format(time.RFC3339Nano)))
	}
	return h.core.Write(entry, fields)
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.core.With(fieldsOf(attrs)), h.level, h.isJSON}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.core.With([]zap.Field{zap.Namespace(name)}), h.level, h.isJSON}
}

func fieldsOf(attrs []slog.Attr) []zap.Field {
	fields := make([]zap.Field, len(attrs))
	for i, a := range attrs {
		switch a.Key {
		case "err":
			a.Key = "error"
		case "level", "ts", "time", "caller", "msg": // the line has these already
			a.Key += "_"
		}
		switch value := a.Value.Resolve().Any().(type) {
		case []slog.Attr:
			fields[i] = zap.Dict(a.Key, fieldsOf(value)...)
		case error:
			fields[i] = zap.String(a.Key, value.Error())
		case time.Duration:
			fields[i] = zap.Duration(a.Key, value)
		default:
			fields[i] = zap.Reflect(a.Key, value)
		}
	}
	return fields
}
