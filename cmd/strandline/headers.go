package main

import (
	"errors"
	"net/http"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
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

// String implements pflag.Value.
func (h *headerFlag) String() string {
	return client.FormatHeader(http.Header(*h))
}

// Type implements pflag.Value.
func (*headerFlag) Type() string { return "header" }
