package openid

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/wal/clock"
)

// ErrUnavailable means that a token or code could not be checked, and may be valid.
var ErrUnavailable = errors.New("the credentials cannot be checked with the OpenID Connect provider; retry later")

const (
	fetchTimeout  = 5 * time.Second
	fetchInterval = 10 * time.Second // minimum time between two attempts to fetch the keys
	keysMaxAge    = 5 * time.Minute  // after which the keys are fetched again, to drop revoked ones
	maxResponse   = 1 << 20          // bytes
	// The limits of the requests to the token endpoint.
	exchangesPerSecond, exchangeBurst = 5, 50
)

// Endpoint specifies how to reach a provider.
type Endpoint struct {
	Issuer    string // URL
	CA        string // PEM; empty selects the system's CAs
	TokenFile string // optional bearer token for the discovery document and the keys
}

// Provider caches the discovery document and the keys of an issuer. It does not use oidc.RemoteKeySet, which
// sends a request for every token that it cannot verify, and otherwise never drops a revoked key.
type Provider struct {
	issuer    string
	client    *http.Client
	clock     clock.Clock
	log       *slog.Logger
	exchanges *rate.Limiter
	state     atomic.Pointer[state]
	fetching  sync.Mutex // held by the writer of state

	keys, token, userInfo requestCounter
}

// state is immutable. A failed attempt keeps the results of the last successful one.
type state struct {
	discovery *oidc.Provider // nil before the first success
	keys      []jose.JSONWebKey
	published map[string]bool // the IDs of current and earlier keys
	fetched   time.Time       // start of the last successful attempt
	attempted time.Time       // end of the last attempt
	err       error           // of the last attempt
}

// New validates e and returns its Provider, without connecting to it.
func New(e Endpoint, c clock.Clock, log *slog.Logger) (*Provider, error) {
	if u, err := url.Parse(e.Issuer); err != nil || !isSecure(u) || u.User != nil || u.RawQuery != "" {
		return nil, errors.New("the issuer must be an https URL, or an http URL on loopback, without credentials or parameters")
	}
	base := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if e.CA != "" {
		base.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !base.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(e.CA)) {
			return nil, errors.New("the CA file contains no PEM certificate")
		}
	}
	p := &Provider{issuer: e.Issuer, clock: c, log: log, exchanges: rate.NewLimiter(exchangesPerSecond, exchangeBurst)}
	p.client = &http.Client{Transport: transport{base, e.TokenFile},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	p.state.Store(&state{})
	return p, nil
}

// current returns the cached state. If that is old, one caller refreshes it and the others do not wait.
func (p *Provider) current() *state {
	s := p.state.Load()
	if p.clock.Now().Sub(s.fetched) < keysMaxAge || !p.fetching.TryLock() {
		return s
	}
	defer p.fetching.Unlock()
	return p.fetchLocked()
}

// refreshed returns the newest state that fetchInterval allows. It waits for an attempt in progress.
func (p *Provider) refreshed() *state {
	p.fetching.Lock()
	defer p.fetching.Unlock()
	return p.fetchLocked()
}

func (p *Provider) fetchLocked() *state {
	old, start := p.state.Load(), p.clock.Now()
	if start.Sub(old.attempted) < fetchInterval {
		return old
	}
	s := *old
	discovery, keys, err := p.fetch()
	p.keys.count(err != nil)
	if s.err, s.attempted = err, p.clock.Now(); err != nil {
		p.log.Warn("failed to fetch the keys of an OpenID Connect provider", "issuer", p.issuer, "err", fmt.Sprintf("%.500s", err))
	} else {
		s.discovery, s.keys, s.fetched, s.published = discovery, keys, start, map[string]bool{}
		maps.Copy(s.published, old.published)
		for _, key := range keys {
			s.published[key.KeyID] = key.KeyID != ""
		}
	}
	p.state.Store(&s)
	return &s
}

func (p *Provider) fetch() (_ *oidc.Provider, keys []jose.JSONWebKey, _ error) {
	ctx, cancel := context.WithTimeout(oidc.ClientContext(context.Background(), p.client), fetchTimeout)
	defer cancel()
	discovery, err := oidc.NewProvider(ctx, p.issuer)
	if err != nil {
		return nil, nil, err
	}
	var document oidc.ProviderConfig
	if err := discovery.Claims(&document); err != nil {
		return nil, nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, document.JWKSURL, nil)
	if err != nil {
		return nil, nil, err
	}
	res, err := p.client.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer res.Body.Close()
	var set struct{ Keys []json.RawMessage }
	err = json.NewDecoder(res.Body).Decode(&set)
	for _, text := range set.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(text) == nil && key.IsPublic() && key.Use != "enc" { // RFC 7517 ignores unsupported keys
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 || res.StatusCode != http.StatusOK {
		err = errors.Join(fmt.Errorf("%s returned %s and no usable key", document.JWKSURL, res.Status), err)
	}
	return discovery, keys, err
}

// transport rejects unencrypted connections, adds the token of Endpoint.TokenFile and limits responses.
type transport struct {
	base      http.RoundTripper
	tokenFile string
}

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if !isSecure(req.URL) {
		return nil, errors.New("the endpoints of the provider must use https")
	}
	if t.tokenFile != "" && req.Method == http.MethodGet && req.Header.Get("Authorization") == "" {
		token, err := textfile.Secret(t.tokenFile) // Kubernetes rotates it.
		if err != nil {
			return nil, err
		}
		req = req.Clone(req.Context())
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := t.base.RoundTrip(req)
	if err == nil {
		res.Body = http.MaxBytesReader(nil, res.Body, maxResponse)
	}
	return res, err
}

func isSecure(u *url.URL) bool {
	addr, _ := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" && u.Host != "" || u.Scheme == "http" && (addr.IsLoopback() || u.Hostname() == "localhost")
}
