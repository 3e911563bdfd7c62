package term

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// CanAsk reports whether a person can answer the command's questions, wherever its output goes.
func CanAsk(cmd *cobra.Command) bool {
	in, ok := cmd.InOrStdin().(*os.File)
	return ok && IsTerminal(in)
}

// Confirm asks a question of one or more lines if CanAsk. Any answer but yes is an error.
func Confirm(cmd *cobra.Command, question string) error {
	if !CanAsk(cmd) {
		return nil
	}
	in := cmd.InOrStdin().(*os.File)
	out, end := screenOf(cmd, in)
	defer end()
	question = Escaped(question)
	lastLine := strings.LastIndexByte(question, '\n') + 1
	if _, err := io.WriteString(out, question[:lastLine]); err != nil {
		return err
	}
	// In raw mode Ctrl-C ends the read. A signal would leave it to take the shell's next line.
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return err
	}
	defer func() { _ = term.Restore(int(in.Fd()), before) }()
	answered := make(chan string, 1)
	go func() {
		line, err := term.NewTerminal(struct {
			io.Reader
			io.Writer
		}{in, out}, question[lastLine:]+" [y/N] ").ReadLine()
		if err != nil {
			fmt.Fprint(out, "\r\n")
		}
		answered <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-cmd.Context().Done():
		return context.Cause(cmd.Context())
	case answer := <-answered:
		if answer != "y" && answer != "yes" {
			return Nof("nothing was changed")
		}
		return nil
	}
}

// screenOf returns an output that the person at the terminal in sees. The caller calls end.
func screenOf(cmd *cobra.Command, in *os.File) (_ io.Writer, end func()) {
	for _, out := range []io.Writer{cmd.ErrOrStderr(), cmd.OutOrStdout()} {
		if IsTerminal(out) {
			return Raw(out), func() {}
		}
	}
	for _, path := range []string{"/dev/tty", "CONOUT$"} {
		if out, err := os.OpenFile(path, os.O_WRONLY, 0); err == nil {
			return out, func() { _ = out.Close() }
		}
	}
	return in, func() {}
}
