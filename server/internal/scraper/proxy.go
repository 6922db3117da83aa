package scraper

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/klauspost/compress/gzip"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/prometheus/prometheus/scrape"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/promconfig"
)

const (
	jobHeader      = "Strandline-Job"                         // identifies the job of a request to the proxy
	jobLabel       = "__strandline_job__"                     // identifies the job of a target; the job label can be relabeled
	nhcbLabel      = "__convert_classic_histograms_to_nhcb__" // overrides the job's option for one target
	readStep       = 32 << 10                                 // bytes of a response that are read before they are charged
	maxErrorLength = 4000                                     // of a target's last error, which can quote the response
)

var errBodySize = errors.New("body size limit exceeded")

// useProxy changes a copy of a job for the scrape package. The proxy applies the original HTTP settings,
// and receives the target labels that it needs as URL parameters.
func useProxy(job *config.ScrapeConfig) {
	job.HTTPClientConfig = commonconfig.HTTPClientConfig{
		TLSConfig:   commonconfig.TLSConfig{InsecureSkipVerify: true}, // the connection is in memory
		HTTPHeaders: &commonconfig.Headers{Headers: map[string]commonconfig.Header{jobHeader: {Values: []string{url.QueryEscape(job.JobName)}}}},
	}
	job.RelabelConfigs = append(slices.Clip(job.RelabelConfigs), replaceRule(model.ParamLabelPrefix+scrape.UnixSocketLabel, "$1", scrape.UnixSocketLabel),
		replaceRule(jobLabel, url.QueryEscape(job.JobName)))
	if !job.ConvertClassicHistogramsToNHCBEnabled() {
		rule := replaceRule(model.ParamLabelPrefix+nhcbLabel, "true", nhcbLabel)
		rule.Regex = relabel.MustNewRegexp("[1tT].*") // the true values of strconv.ParseBool
		job.RelabelConfigs = append(job.RelabelConfigs, rule)
	}
}

// withoutProxyParams returns a target's URL as it is sent.
func withoutProxyParams(u url.URL) *url.URL {
	query := u.Query()
	query.Del(scrape.UnixSocketLabel)
	query.Del(nhcbLabel)
	u.RawQuery = query.Encode()
	return &u
}

// readerConn is a connection that reads from r.
type readerConn struct {
	net.Conn
	r io.Reader
}

func (c readerConn) Read(b []byte) (int, error) { return c.r.Read(b) }

// dialProxy connects the scrape package to an in-memory proxy, because its dialer is the only way to check a
// response before it is parsed. The error that ends the connection becomes the target's last error.
func (s *Scraper) dialProxy(_ context.Context, _, addr string) (net.Conn, error) {
	client, server := net.Pipe()
	cause, fail := io.Pipe()
	go func() {
		defer server.Close()
		defer context.AfterFunc(s.ctx, func() { _ = server.Close() })()
		_ = fail.CloseWithError(fmt.Errorf("%.*v", maxErrorLength, s.serveProxy(server, addr))) // never fails
	}()
	return readerConn{client, io.MultiReader(client, cause)}, nil
}

// serveProxy responds to the requests on a connection until one fails.
func (s *Scraper) serveProxy(conn net.Conn, addr string) error {
	in, scheme := bufio.NewReader(conn), "http"
	if first, _ := in.Peek(1); string(first) == "\x16" { // a TLS handshake; the client accepts any certificate
		key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
		cert, _ := x509.CreateCertificate(bytes.NewReader(key), &x509.Certificate{}, &x509.Certificate{}, key.Public(), key) // on failure, so does the handshake
		conn = tls.Server(readerConn{conn, in}, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}}, SessionTicketsDisabled: true})
		in, scheme = bufio.NewReader(conn), "https"
	}
	for {
		req, err := http.ReadRequest(in)
		if err != nil {
			return err
		}
		req.RequestURI, req.URL.Scheme, req.URL.Host = "", scheme, req.Host
		job, _ := url.QueryUnescape(req.Header.Get(jobHeader)) // escaped by useProxy
		target := newTargetKey(job, *req.URL)
		req.Header.Del(jobHeader)
		req.URL.Host = addr // the Host header lacks the zone of an IPv6 address
		if err := s.serveScrape(conn, req, target); err != nil {
			return err
		}
	}
}

// response is the decompressed response of a target.
type response struct {
	status, contentType string
	body                bytes.Buffer
	gzip                gzip.Reader
	memory              int64 // charge.response after the scrape
	skipped             int64 // bytes that follow body, after errNoMemory
}

// serveScrape writes the checked response of a target to w. Write errors also fail the next read.
func (s *Scraper) serveScrape(w io.Writer, req *http.Request, target targetKey) error {
	timeout, _ := time.ParseDuration(req.Header.Get("X-Prometheus-Scrape-Timeout-Seconds") + "s") // set by the scrape package
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	c := s.config.Load()
	res, err := send(c, req.WithContext(ctx), target.job)
	r := s.responses.Get().(*response) // only now, so that a target that hangs holds no buffer
	r.memory = s.memory.get(target).response
	r.skipped = 0
	if err == nil {
		job := c.Jobs[target.job]
		nhcb := job.ConvertClassicHistogramsToNHCBEnabled() || req.URL.Query().Has(nhcbLabel)
		err = s.receive(ctx, res, job, nhcb, target, r)
	}
	if err == nil {
		_, _ = fmt.Fprintf(w, "HTTP/1.1 %.200s\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n", r.status, r.contentType, r.body.Len())
	} else { // an incomplete body is not parsed
		_, _ = fmt.Fprintf(w, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", r.body.Len()+1)
	}
	if r.body.Len() > 0 && (err == nil || errors.Is(err, errBodySize)) { // the scrape package counts oversized bodies
		_, _ = w.Write(r.body.Bytes())
	}
	var rejected int64
	if errors.Is(err, errNoMemory) {
		rejected = int64(r.body.Len()) + r.skipped
	}
	s.memory.finish(target, r.memory, rejected)
	if worthPooling(r.body.Len(), r.body.Cap()) {
		r.body.Reset()
		s.responses.Put(r)
	}
	return err
}

// send sends a request of the scrape package to its target. It changes req.
func send(c *promconfig.Config, req *http.Request, job string) (*http.Response, error) {
	client, err := clientFor(c, job, req.URL.Query().Get(scrape.UnixSocketLabel))
	if err != nil {
		return nil, err
	}
	req.URL = withoutProxyParams(*req.URL)
	return client.Do(req)
}

// receive reads a response into r, checks it, and charges its memory. nhcb specifies that classic histograms are converted.
func (s *Scraper) receive(ctx context.Context, res *http.Response, job *config.ScrapeConfig, nhcb bool, target targetKey, r *response) error {
	defer res.Body.Close()
	if r.status, r.contentType = res.Status, res.Header.Get("Content-Type"); res.StatusCode != http.StatusOK {
		return nil
	}
	limit := int64(job.BodySizeLimit)
	wireSize, err := r.read(res, limit, func(n int64) error { return s.memory.set(target, max(n, r.memory)) })
	if err != nil {
		return err
	}
	parser, _ := textparse.New(nil, r.contentType, nil, textparse.ParserOptions{FallbackContentType: job.ScrapeFallbackProtocol.HeaderMediaType()})
	_, protobuf := parser.(*textparse.ProtobufParser)
	memory, err := ingest.CheckScraped(ctx, r.body.Bytes(), wireSize, limit, protobuf, nhcb)
	if err != nil {
		return err
	}
	if err = s.memory.set(target, memory); err == nil {
		r.memory = memory
	}
	return err
}

// read decompresses a body of less than limit bytes, and returns its compressed size. It calls charge
// with the total memory as the body grows.
func (r *response) read(res *http.Response, limit int64, charge func(int64) error) (wireSize int64, err error) {
	wire := &io.LimitedReader{R: res.Body, N: 2 * limit} // empty gzip blocks could continue until the timeout
	plain := io.Reader(wire)
	switch res.Header.Get("Content-Encoding") {
	case "gzip":
		plain, err = &r.gzip, r.gzip.Reset(wire)
	case "zstd":
		err = errors.New("the response is compressed with zstd, which was not requested; use gzip")
	}
	for n := int64(readStep); n == readStep && err == nil; {
		if n, err = r.body.ReadFrom(io.LimitReader(plain, readStep)); int64(r.body.Len()) >= limit {
			return 0, errBodySize
		} else if err == nil {
			err = charge(2 * int64(r.body.Len()))
		}
	}
	if errors.Is(err, errNoMemory) {
		r.skipped, _ = io.CopyN(io.Discard, plain, limit) // the size is only an estimate
	}
	return 2*limit - wire.N, err
}

// clientFor returns the HTTP client of a job. socket is the path of the target's Unix socket, if it has one.
func clientFor(c *promconfig.Config, job, socket string) (*http.Client, error) {
	if c.Jobs[job] == nil {
		return nil, errors.New("the job was removed")
	} else if socket == "" {
		return c.Clients[job], nil
	} else if c.Added[job] {
		return nil, errors.New("a Kubernetes object cannot scrape a Unix socket; remove the label " + scrape.UnixSocketLabel)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return commonconfig.NewClientFromConfig(c.Jobs[job].HTTPClientConfig, job, commonconfig.WithDialContextFunc(dial), commonconfig.WithKeepAlivesDisabled())
}
