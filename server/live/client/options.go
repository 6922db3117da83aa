package client

import (
	"cmp"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Options configure a Client. A nil *Options or a zero field selects the default.
type Options struct {
	// Set either User and Password, or Token (a bearer token). A URL may also contain credentials.
	User, Password, Token string
	TLS                   *tls.Config // for https URLs; default: the system's configuration
	// MinBackoff and MaxBackoff limit the delay before a reconnect. Defaults: 100ms and 10s.
	MinBackoff, MaxBackoff time.Duration
	// Timeout limits both the time to connect and the time between messages from the server, which
	// sends a heartbeat every 5s. It also limits each query that reloads steps. Default: 20s.
	Timeout time.Duration
	// MaxTimeouts is the number of connections that may reach Timeout without a message in between. The client then
	// ends with an error that wraps the last timeout. Default: unlimited.
	MaxTimeouts int
	// Buffer is the maximum number of unread updates per subscription. Default: 1024.
	Buffer int
	Logger *slog.Logger // default: discard
}

// EnsureDefaults sets zero fields to their defaults and returns the options to use. The receiver
// may be nil.
func (o *Options) EnsureDefaults() *Options {
	if o == nil {
		o = &Options{}
	}
	o.MinBackoff = cmp.Or(o.MinBackoff, 100*time.Millisecond)
	o.MaxBackoff = cmp.Or(o.MaxBackoff, 10*time.Second)
	o.Timeout = cmp.Or(o.Timeout, 20*time.Second)
	o.Buffer = cmp.Or(o.Buffer, 1024)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return o
}

// Validate reports all invalid options in one error that wraps ErrBadOptions.
func (o *Options) Validate() error {
	var errs []error
	if o.MinBackoff < 0 || o.MaxBackoff < o.MinBackoff {
		errs = append(errs, fmt.Errorf("%w: MinBackoff %s and MaxBackoff %s", ErrBadOptions, o.MinBackoff, o.MaxBackoff))
	}
	if o.Timeout < 0 {
		errs = append(errs, fmt.Errorf("%w: Timeout %s", ErrBadOptions, o.Timeout))
	}
	if o.MaxTimeouts < 0 {
		errs = append(errs, fmt.Errorf("%w: MaxTimeouts %d", ErrBadOptions, o.MaxTimeouts))
	}
	if o.Buffer < 0 {
		errs = append(errs, fmt.Errorf("%w: Buffer %d", ErrBadOptions, o.Buffer))
	}
	if o.Token != "" && o.User != "" {
		errs = append(errs, fmt.Errorf("%w: set either User or Token, not both", ErrBadOptions))
	}
	return errors.Join(errs...)
}

// target is where to connect to, and as whom.
type target struct {
	url    string
	api    *url.URL // of /api/v1 over HTTP
	header http.Header
}

// target makes a WebSocket's address of a server's. Errors don't show its password.
func (o *Options) target(server string) (target, error) {
	u, err := url.Parse(server)
	if err != nil {
		return target{}, fmt.Errorf("%w: failed to parse a URL", ErrBadOptions)
	}
	scheme, ok := map[string]string{"http": "ws", "https": "wss", "ws": "ws", "wss": "wss"}[u.Scheme]
	if !ok || u.Host == "" {
		return target{}, fmt.Errorf("%w: %q is not an http or https URL", ErrBadOptions, u.Redacted())
	}
	h := http.Header{}
	user := u.User
	if o.User != "" {
		user = url.UserPassword(o.User, o.Password)
	}
	switch {
	case o.Token != "":
		h.Set("Authorization", "Bearer "+o.Token)
	case user != nil:
		pass, _ := user.Password()
		h.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+pass)))
	}
	u.Scheme, u.User = scheme, nil
	u.Path = strings.TrimSuffix(u.Path, "/") + "/api/v1"
	api := *u
	api.Scheme = strings.Replace(scheme, "ws", "http", 1)
	u.Path += "/live"
	return target{u.String(), &api, h}, nil
}
