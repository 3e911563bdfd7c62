package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// splitWords splits a line like a shell: at spaces, but not in quotes or after a
// backslash. There are no variables and patterns. A JSON object or array is one word, as typed.
func splitWords(line string) (words []string, err error) {
	for {
		if line = strings.TrimLeft(line, " \t"); line == "" {
			return words, nil
		}
		word, rest, isJSON := cutJSON(line)
		if !isJSON {
			if word, rest, err = cutWord(line); err != nil {
				return nil, err
			}
		}
		words, line = append(words, word), rest
	}
}

func cutJSON(line string) (word, rest string, ok bool) {
	var raw json.RawMessage
	if line[0] != '{' && line[0] != '[' ||
		json.NewDecoder(strings.NewReader(line)).Decode(&raw) != nil {
		return "", "", false
	}
	word, rest = line[:len(raw)], line[len(raw):]
	return word, rest, rest == "" || rest[0] == ' ' || rest[0] == '\t'
}

// cutWord returns the first word without its quotes. It refuses quotes inside brackets, which are
// likely meant as text. For that reason a backslash before a letter or digit stays, as in C:\temp.
func cutWord(line string) (_, rest string, _ error) {
	var word strings.Builder
	quote, escaped, inBrackets := rune(0), false, false
	for i, r := range line {
		switch {
		case escaped:
			if quote == '"' && r != '"' && r != '\\' || unicode.IsLetter(r) || unicode.IsDigit(r) {
				word.WriteByte('\\')
			}
			word.WriteRune(r)
			escaped = false
		case r == '\\' && quote != '\'':
			escaped = true
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(r)
		case r == '"' || r == '\'':
			if inBrackets {
				return "", "", fmt.Errorf("%.40q is not JSON, and would lose its quotes: put "+
					"other quotes around it", line)
			}
			quote = r
		case r == ' ' || r == '\t':
			return word.String(), line[i:], nil
		default:
			inBrackets = inBrackets || strings.ContainsRune("{[(<", r)
			word.WriteRune(r)
		}
	}
	if quote != 0 || escaped {
		return "", "", errors.New("the line ends inside quotes, or with a backslash")
	}
	return word.String(), "", nil
}

// quotedWord quotes text so that splitWords returns it as one word.
func quotedWord(text string) string {
	if text != "" && !strings.ContainsAny(text, " \t\"'\\#") {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
