package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/lazy"
	"github.com/miruvor/miruvor/internal/server"
)

// newMan returns the command that writes manual pages from the help texts.
func newMan() *cobra.Command {
	return &cobra.Command{
		Use:   "man DIR",
		Short: "Write manual pages for man",
		Long: `Write a manual page for each command into an existing directory. man finds the pages
in a directory that is called man1 and is below one of those that manpath lists.`,
		Example: `  mkdir -p ~/.local/share/man/man1
  miruvor man ~/.local/share/man/man1
  man miruvor-start`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if info, err := os.Stat(args[0]); err != nil || !info.IsDir() {
				return fmt.Errorf("there is no directory %s to write the pages to; "+
					"miruvor COMMAND --help shows the text of one", args[0])
			}
			return writePages(cmd.Root(), args[0])
		},
	}
}

// pagesMode lets everybody read the pages.
const pagesMode = 0o644

// writePages writes the pages of cmd and of the commands below it.
func writePages(cmd *cobra.Command, dir string) error {
	path := filepath.Join(dir, pageName(cmd)+".1")
	if err := os.WriteFile(path, []byte(manPage(cmd)), pagesMode); err != nil {
		return err
	}
	if err := os.Chmod(path, pagesMode); err != nil { // whatever the umask is
		return err
	}
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			if err := writePages(sub, dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// pageName returns the name of a command's page, like git's: miruvor-lease-grant.
func pageName(cmd *cobra.Command) string {
	return strings.ReplaceAll(cmd.CommandPath(), " ", "-")
}

// manPage returns the help of cmd in the language of man, see man(7).
func manPage(cmd *cobra.Command) string {
	cmd.InitDefaultHelpFlag()
	p := &page{}
	p.linef(`.TH %s 1 "" "Miruvor %s"`, strings.ToUpper(pageName(cmd)), server.Release)
	p.linef(".nh\n.ad l") // hyphenated or justified names can't be copied
	p.linef(".SH NAME\n%s \\- %s", pageName(cmd), roff(cmd.Short))
	p.linef(".SH SYNOPSIS\n%s", roff(cmd.UseLine()))
	p.linef(".SH DESCRIPTION")
	text := cmd.Long
	if text == "" {
		text = cmd.Short + "."
	}
	p.text(text)
	if subs := cmd.Commands(); len(subs) > 0 {
		p.linef(".SH COMMANDS")
		for _, sub := range subs {
			if sub.IsAvailableCommand() {
				p.linef(".TP\n.BR %s (1)\n%s", roff(pageName(sub)), roff(sub.Short))
			}
		}
	}
	if len(cmd.Aliases) > 0 {
		p.linef(".SH ALIASES\n%s", roff(strings.Join(cmd.Aliases, ", ")))
	}
	if !cmd.DisableFlagParsing {
		p.linef(".SH OPTIONS")
		p.flags(cmd.LocalFlags().FlagUsages() + cmd.InheritedFlags().FlagUsages())
	}
	if cmd.Example != "" {
		p.linef(".SH EXAMPLES")
		p.text(cmd.Example)
	}
	if cmd.HasParent() {
		p.linef(".SH SEE ALSO\n.BR %s (1)", roff(pageName(cmd.Parent())))
	}
	return p.String()
}

// page is a manual page in progress.
type page struct{ strings.Builder }

func (p *page) linef(format string, args ...any) { fmt.Fprintf(p, format+"\n", args...) }

// text adds the paragraphs of a help text. Indented lines and columns stay unchanged.
func (p *page) text(text string) {
	for paragraph := range strings.SplitSeq(strings.Trim(text, "\n"), "\n\n") {
		if isLaidOut().MatchString(paragraph) {
			p.linef(".PP\n.nf\n%s\n.fi", roff(paragraph))
		} else {
			p.linef(".PP\n%s", roff(paragraph))
		}
	}
}

var isLaidOut = lazy.Regexp(`(?m)^[ \t]|\S {3}`)

// flags adds the flags in two columns, like the help, which separates them by three
// spaces or more.
func (p *page) flags(usages string) {
	for line := range strings.Lines(usages) {
		line = strings.TrimSpace(line)
		if name, usage, found := strings.Cut(line, "   "); found && name[0] == '-' {
			p.linef(".TP\n.B %s\n%s", roff(name), roff(strings.TrimSpace(usage)))
		} else {
			p.linef("%s", roff(line))
		}
	}
}

// roff escapes text for the formatter. Dashes stay searchable and can be copied.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text)
	return startsRequest().ReplaceAllString(text, `\&$0`)
}

var startsRequest = lazy.Regexp(`(?m)^[.']`)
