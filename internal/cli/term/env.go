package term

import "strings"

// EnvPrefix is the prefix of Miruvor's environment variables.
const EnvPrefix = "MIRUVOR_"

// EnvName returns the environment variable for a flag.
func EnvName(flag string) string {
	return EnvPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// VariablesOf returns the variables of an environment that are not empty, without
// spaces around a value, and without the quotes from a file of variables.
func VariablesOf(environ []string) map[string]string {
	variables := map[string]string{}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if value = Variable(value); value != "" {
			variables[name] = value
		}
	}
	return variables
}

func Variable(value string) string {
	value = strings.TrimSpace(value)
	if last := len(value) - 1; last > 0 && strings.ContainsRune(`"'`, rune(value[0])) &&
		strings.IndexByte(value[1:], value[0]) == last-1 {
		return value[1:last]
	}
	return value
}

// Variables of client commands.
const (
	EndpointsEnv   = EnvPrefix + "ENDPOINTS"
	FromUserEnv    = EnvPrefix + "FROM_USER"
	DecryptWithEnv = EnvPrefix + "DECRYPT_WITH"
)
