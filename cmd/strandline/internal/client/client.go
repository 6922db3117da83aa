package client

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline-db/strandline/server/textfile"
)

// DefaultTimeout is the default of Client.Timeout.
const DefaultTimeout = 30 * time.Second

// Client sends requests to one server. Only URL is required. The fields must not change after the first request.
type Client struct {
	URL       string // to which the path of a request is appended; may contain user:password@
	TokenFile string // contains a bearer token; it is read for each request
	Header    http.Header
	// Timeout is how long the server may be silent. All other durations are derived from it.
	Timeout time.Duration
	// Notify receives a message for the user when a request waits or is retried. It is called concurrently.
	Notify func(message string)

	start sync.Once
	http  http.Client
	mu    struct {
		sync.Mutex
		responded  bool      // the server has sent a response without stalling
		lost       int       // how often the limits of Wait have been doubled
		silent     error     // why the server was last considered silent
		silentAt   time.Time // when that was
		notifiedAt time.Time
	}
}

// Wait determines how long a request may receive no data from a server that responds to health checks.
// Each time that a limit is reached, the limits double, so that a retry can succeed if the server is only slow.
type Wait uint8

const (
	// Slow is for requests that read stored data. The limit is 10 times Client.Timeout, by default more than the
	// query timeouts of Prometheus and Strandline.
	Slow Wait = iota
	// Quick is for requests that need little work. The limit is Client.Timeout.
	Quick
	// Unlimited is for queries and operations of any duration. Once the response has begun, it is the same as Slow.
	Unlimited
)

// Request is a request to the server.
type Request struct {
	Method string
	Path   string
	// Form is sent in the URL of a GET request, and as the body of any other.
	Form   url.Values
	Header http.Header
	Body   []byte
	Wait   Wait
	// Repeatable allows Call and Fetch to retry the request, because repeating it changes nothing.
	Repeatable bool
}

// Derive returns a client with the same settings for another URL and token.
func (c *Client) Derive(url, tokenFile string) *Client {
	return &Client{URL: url, TokenFile: tokenFile, Header: c.Header, Timeout: c.Timeout, Notify: c.Notify}
}

// Send sends a request once. The caller must close the body of the response.
func (c *Client) Send(ctx context.Context, r Request) (*http.Response, error) {
	target := strings.TrimSuffix(c.URL, "/") + r.Path
	header := http.Header{}
	if r.Method != http.MethodGet && r.Body == nil && r.Form != nil {
		r.Body = []byte(r.Form.Encode())
		header.Set("Content-Type", "application/x-www-form-urlencoded")
	} else if len(r.Form) > 0 {
		target += "?" + r.Form.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, r.Method, target, bytes.NewReader(r.Body))
	if err != nil {
		return nil, err
	}
	maps.Copy(header, r.Header)
	req.Header = header
	return c.do(req, r.Wait)
}

// Do sends a Quick request once. It adds the credentials to req, whose URL must be on the client's server.
// The caller must close the body of the response.
func (c *Client) Do(req *http.Request) (*http.Response, error) { return c.do(req, Quick) }

// Read sends a request once, and calls read with the response. It returns a StatusError unless the status is 2xx.
func (c *Client) Read(ctx context.Context, r Request, read func(*http.Response) error) error {
	res, err := c.Send(ctx, r)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode/100 != 2 {
		return readStatusError(r.Path, res)
	}
	return causeOf(read(res), res)
}

// Fetch calls read with the response to a request, whatever its status. If the request is Repeatable, it is retried
// briefly after a temporary error, including one that read returns.
func (c *Client) Fetch(ctx context.Context, r Request, read func(*http.Response) error) error {
	attempt := func() error {
		res, err := c.Send(ctx, r)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		return causeOf(read(res), res)
	}
	if !r.Repeatable {
		return attempt()
	}
	return c.briefPolicy().Run(ctx, attempt)
}

// CloseIdleConnections makes the next request use a new connection.
func (c *Client) CloseIdleConnections() { c.httpClient().CloseIdleConnections() }

func (c *Client) httpClient() *http.Client {
	c.start.Do(func() {
		// It needs no timeouts for connecting, because the watchdog covers that too.
		c.http.Transport = &http.Transport{
			Proxy:               http.ProxyFromEnvironment,
			MaxIdleConnsPerHost: 16,
			IdleConnTimeout:     90 * time.Second,
			WriteBufferSize:     128 << 10,
		}
	})
	return &c.http
}

func (c *Client) timeout() time.Duration { return cmp.Or(c.Timeout, DefaultTimeout) }

func (c *Client) do(req *http.Request, wait Wait) (*http.Response, error) {
	if err := c.authorize(req); err != nil {
		return nil, err
	}
	if err := c.recentSilence(); err != nil {
		return nil, err
	}
	if wait == Unlimited && !c.Responded() {
		if err := c.checkConnection(req); err != nil {
			return nil, err
		}
	}
	w := c.watch(req, wait)
	res, err := c.httpClient().Do(req.WithContext(w.ctx))
	if err != nil {
		w.stop()
		return nil, c.withTLSHint(req, w.explain(err))
	}
	res.Body = w.wrap(res.Body)
	return res, nil
}

// authorize sets the headers and then the credentials.
func (c *Client) authorize(req *http.Request) error {
	maps.Copy(req.Header, c.Header)
	if host := c.Header.Get("Host"); host != "" { // net/http ignores Host in Request.Header.
		req.Host = host
	}
	if c.TokenFile != "" {
		token, err := textfile.Token(c.TokenFile)
		if err != nil {
			return err
		}
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return nil
}

// Responded reports whether the server has ever responded to this client.
func (c *Client) Responded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.responded
}

func (c *Client) markResponded() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.responded = true
}

// notify passes a message to Notify, unless the user has received one recently.
func (c *Client) notify(message string) {
	c.mu.Lock()
	due := time.Since(c.mu.notifiedAt) >= c.timeout()
	if due {
		c.mu.notifiedAt = time.Now()
	}
	c.mu.Unlock()
	if due && c.Notify != nil {
		c.Notify("waiting for " + Redact(c.URL) + ": " + message)
	}
}

// Redact returns a URL without its password.
func Redact(text string) string {
	if u, err := url.Parse(text); err == nil {
		return u.Redacted()
	}
	return text
}

// FormatHeader returns one line per name, sorted by name.
func FormatHeader(h http.Header) string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(h)) {
		lines = append(lines, name+": "+strings.Join(h[name], ", "))
	}
	return strings.Join(lines, "\n")
}
