package server

import "errors"

// Errors returned by this package.
var (
	// ErrBadOptions means that an option is invalid.
	ErrBadOptions = errors.New("invalid server options")
	// ErrOpenListener means that a non-loopback listener would lack TLS or authentication.
	ErrOpenListener = errors.New("refusing to listen beyond loopback without TLS and authentication: configure both, listen on 127.0.0.1, or pass --insecure")
	// errLastProvider prevents a reload that is meant to revoke access from making every client an admin.
	errLastProvider = errors.New("removing the last provider or client certificate would disable authentication: add a user or token, or restart the server to run without authentication")
)
