package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"
)

const shellText = `Run client commands one after the other, without "miruvor" before them:

  miruvor> put greeting hello
  miruvor> scan gre

The tab key completes commands, flags and keys, or else says what the command takes. The
arrow keys find earlier lines. Ctrl-C ends a command that runs; exit or Ctrl-D ends the
shell. The flags given here hold for all commands. If standard input is no terminal, its
lines are run.`

// shell runs commands that a user types.
type shell struct {
	*remote
	cmd *cobra.Command
}

func newShell() *cobra.Command {
	s := &shell{}
	cmd := &cobra.Command{
		Use:               "shell",
		Short:             "Run client commands one after the other, with completion of keys",
		Long:              shellText,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              s.run,
	}
	takeArgument(cmd, "ENDPOINT", "endpoints")
	s.remote, s.cmd = addRemote(cmd), cmd
	return cmd
}

func (s *shell) run(cmd *cobra.Command, _ []string) error {
	file, ok := cmd.InOrStdin().(*os.File)
	if !ok || !term.IsTerminal(int(file.Fd())) {
		return s.runLines(cmd)
	}
	// Ctrl-C is for the commands. Otherwise the first one would end the shell.
	signal.Reset(os.Interrupt)
	terminal := term.NewTerminal(screenAndKeys{file, cmd.OutOrStdout()}, "miruvor> ")
	terminal.AutoCompleteCallback = func(line string, pos int, key rune) (string, int, bool) {
		if key != '\t' {
			return "", 0, false
		}
		return s.complete(terminal, line, pos)
	}
	fmt.Fprintln(cmd.OutOrStdout(), "help lists the commands, exit ends the shell")
	for {
		line, err := readLine(cmd.Context(), file, terminal)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		ctx, stop := untilSignal(context.WithoutCancel(cmd.Context()))
		_, ends := s.runLine(ctx, line, file)
		if ctx.Err() != nil {
			fmt.Fprintln(cmd.OutOrStdout()) // after the ^C
		}
		stop()
		if ends {
			return nil
		}
	}
}

// screenAndKeys is a terminal with its input and output.
type screenAndKeys struct {
	io.Reader
	io.Writer
}

// readLine switches the terminal to single keys until a line is complete.
func readLine(ctx context.Context, file *os.File, terminal *term.Terminal) (string, error) {
	before, err := term.MakeRaw(int(file.Fd()))
	if err != nil {
		return "", err
	}
	restore := func() { _ = term.Restore(int(file.Fd()), before) }
	defer restore()
	end := context.AfterFunc(ctx, func() { // SIGTERM during the input
		restore()
		os.Exit(exitInterrupted)
	})
	defer end()
	if width, height, err := term.GetSize(int(file.Fd())); err == nil && width > 0 {
		if err := terminal.SetSize(width, height); err != nil {
			return "", err
		}
	}
	line, err := terminal.ReadLine()
	if errors.Is(err, term.ErrPasteIndicator) {
		err = nil
	}
	return line, err
}

// runLines runs the lines of a file until one fails.
func (s *shell) runLines(cmd *cobra.Command) error {
	lines := bufio.NewScanner(cmd.InOrStdin())
	lines.Buffer(nil, valueBytesMax)
	for n := 1; lines.Scan(); n++ {
		code, ends := s.runLine(cmd.Context(), lines.Text(), strings.NewReader(""))
		if code != exitOK {
			return fmt.Errorf("line %d failed, the next ones were not run", n)
		}
		if ends {
			return nil
		}
	}
	return lines.Err()
}

// runLine runs one command, and reports whether it ends the shell.
func (s *shell) runLine(ctx context.Context, line string, in io.Reader) (code int, ends bool) {
	out, errs := s.cmd.OutOrStdout(), s.cmd.ErrOrStderr()
	words, err := splitWords(line)
	if err != nil {
		report(errs, err)
		return exitUsage, false
	}
	if len(words) > 0 && words[0] == "miruvor" {
		words = words[1:]
	}
	if len(words) == 0 || strings.HasPrefix(words[0], "#") {
		return exitOK, false
	}
	if words[0] == "exit" || words[0] == "quit" {
		return exitOK, true
	}
	root := newRoot(nil)
	if len(words) == 1 && words[0] == "help" {
		printShellCommands(out, root)
		return exitOK, false
	}
	if found, _, err := root.Find(words); err == nil {
		for found.HasParent() && found.Parent() != root {
			found = found.Parent()
		}
		if found.GroupID == groupServer || found.Name() == "shell" {
			report(errs, usagef("%s can't run in the shell: type it outside", words[0]))
			return exitUsage, false
		}
	}
	code = runRoot(ctx, root, s.withFlags(root, words), in, out, errs)
	return code, false
}

// printShellCommands lists the commands that run in the shell.
func printShellCommands(out io.Writer, root *cobra.Command) {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, cmd := range root.Commands() {
		if cmd.GroupID == groupClient && cmd.IsAvailableCommand() && cmd.Name() != "shell" {
			fmt.Fprintf(table, "%s\t%s\n", cmd.Name(), cmd.Short)
		}
	}
	fmt.Fprintln(table, "exit\tEnd the shell")
	_ = table.Flush() // the next command tells of an output that is gone
	fmt.Fprintln(out, "\nput --help tells more of put")
}

// withFlags adds the shell's flags to a command that has them, too.
func (s *shell) withFlags(root *cobra.Command, words []string) []string {
	cmd, rest, err := root.Find(words)
	if err != nil || cmd == root {
		return words
	}
	args := strings.Fields(cmd.CommandPath())[1:]
	add := func(f *pflag.Flag) {
		if cmd.Flags().Lookup(f.Name) != nil {
			args = append(args, "--"+f.Name+"="+strings.Trim(f.Value.String(), "[]"))
		}
	}
	s.cmd.Flags().Visit(add)
	if f := s.cmd.Flags().Lookup("password"); s.signIn.password != "" && !f.Changed {
		add(f) // it was not given as a flag
	}
	return append(args, rest...)
}
