package scraper

import (
	"context"
	"fmt"
	"net"

	commonconfig "github.com/prometheus/common/config"
)

// limitResponses returns the options that limit the size of responses to HTTP discovery, which reads them completely
// before it parses them. Prometheus offers no access to its transport, so each request gets its own connection, and
// the limit applies to that. The client does not decompress responses.
func limitResponses(maxBytes int64) []commonconfig.HTTPClientOption {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &limitedConn{Conn: conn, maxBytes: maxBytes}, nil
	}
	return []commonconfig.HTTPClientOption{commonconfig.WithKeepAlivesDisabled(), commonconfig.WithDialContextFunc(dial)}
}

// limitedConn fails after it has received more than maxBytes. It does not support concurrent reads.
type limitedConn struct {
	net.Conn
	maxBytes int64
	received int64
}

func (c *limitedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received += int64(n)
	if c.received > c.maxBytes {
		return 0, fmt.Errorf("scrape memory limit exceeded: the discovery response is larger than %d bytes; "+
			"check the URL, or raise scrape-memory-bytes or the memory limit", c.maxBytes)
	}
	return n, err
}
