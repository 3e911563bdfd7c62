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

// CanAsk reports whether a person sees the command's questions, and can answer them.
func CanAsk(cmd *cobra.Command) bool {
	in, ok := cmd.InOrStdin().(*os.File)
	return ok && IsTerminal(in) && (IsTerminal(cmd.ErrOrStderr()) || IsTerminal(cmd.OutOrStdout()))
}

// Confirm asks a question if CanAsk. It returns an error unless the answer is yes.
func Confirm(cmd *cobra.Command, question string) error {
	if !CanAsk(cmd) {
		return nil
	}
	in, out := cmd.InOrStdin().(*os.File), cmd.ErrOrStderr()
	if !IsTerminal(out) {
		out = cmd.OutOrStdout()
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
		}{in, out}, question+" [y/N] ").ReadLine()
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
