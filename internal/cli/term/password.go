package term

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/miruvor/miruvor/internal/notation"
)

// ReadPassword asks for a password without showing it, or reads a line of standard
// input if that is not a terminal. With again it asks twice.
func ReadPassword(cmd *cobra.Command, whose string, again bool) (string, error) {
	file, ok := cmd.InOrStdin().(*os.File)
	if !ok || !term.IsTerminal(int(file.Fd())) {
		line, err := bufio.NewReader(notation.TextReader(cmd.InOrStdin())).ReadString('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return "", fmt.Errorf("password: %w", err)
		}
		if line = strings.TrimRight(line, "\r\n"); line == "" {
			return "", Usagef("there is no password: write it to standard input, on a line")
		}
		if !utf8.ValidString(line) || strings.ContainsRune(line, 0) {
			return "", Usagef("the password is not text in UTF-8: save its file as UTF-8")
		}
		return line, nil
	}
	ask := func(prompt string) (string, error) {
		fmt.Fprint(cmd.ErrOrStderr(), prompt)
		password, err := term.ReadPassword(int(file.Fd()))
		fmt.Fprintln(cmd.ErrOrStderr())
		return string(password), err
	}
	password, err := ask("Password of " + whose + ": ")
	if err != nil || !again {
		return password, err
	}
	repeated, err := ask("The same again: ")
	if err == nil && repeated != password {
		err = Usagef("the passwords are not the same")
	}
	return password, err
}

// SplitUser splits NAME:PASSWORD.
func SplitUser(text string) (name, password string) {
	name, password, _ = strings.Cut(text, ":")
	return name, password
}
