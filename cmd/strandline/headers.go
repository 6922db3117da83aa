package main

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/strandline-db/strandline/server/textfile"
)

// headerFlag is a repeatable flag of the form "Name: value" that adds headers to requests.
type headerFlag http.Header

// Set implements pflag.Value.
func (h *headerFlag) Set(text string) error {
	name, value, ok := strings.Cut(text, ":")
	if value = strings.TrimSpace(value); !ok || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
		return errors.New(`expected an HTTP header such as "X-Scope-OrgID: team-a"`)
	}
	if *h == nil {
		*h = headerFlag{}
	}
	http.Header(*h).Add(name, value)
	return nil
}

// String implements pflag.Value. The headers are sorted by name.
func (h *headerFlag) String() string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(*h)) {
		lines = append(lines, name+": "+strings.Join((*h)[name], ", "))
	}
	return strings.Join(lines, "\n")
}

// Type implements pflag.Value.
func (*headerFlag) Type() string { return "header" }

// apply sets the headers on req, and then the bearer token in tokenFile, if there is one.
func (h headerFlag) apply(req *http.Request, tokenFile string) error {
	maps.Copy(req.Header, h)
	if host := http.Header(h).Get("Host"); host != "" { // net/http ignores Host in Request.Header.
		req.Host = host
	}
	if tokenFile == "" {
		return nil
	}
	token, err := textfile.Token(tokenFile)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	return nil
}
