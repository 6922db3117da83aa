package textfile

import "strings"

// Token returns the token that a client sends, which is the first line of a file. During a rotation, a server's token
// file has further lines.
func Token(name string) (string, error) {
	text, err := Secret(name)
	first, _, _ := strings.Cut(text, "\n")
	return strings.TrimSpace(first), err
}
