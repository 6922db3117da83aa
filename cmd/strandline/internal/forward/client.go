package forward

import (
	"fmt"
	"net/http"
	"sync"

	"github.com/prometheus/prometheus/storage/remote"
)

// lazyClient is the HTTP client of Prometheus' remote write, which implements all authentication settings. It is
// created by a request, because that can require a credential provider, whose outage must not prevent a start or a reload.
//
// remote.Client.Store is not used, because it hides the status and the headers of a response.
type lazyClient struct {
	endpoint Endpoint
	mu       struct {
		sync.Mutex
		client *http.Client
	}
}

// Do implements remotewrite.Client.
func (c *lazyClient) Do(r *http.Request) (*http.Response, error) {
	client, err := c.get()
	if err != nil {
		return nil, fmt.Errorf("failed to create the HTTP client: %w", err)
	}
	return client.Do(r)
}

func (c *lazyClient) get() (*http.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.client != nil {
		return c.mu.client, nil
	}
	config := c.endpoint.Config
	writer, err := remote.NewWriteClient(c.endpoint.Name, &remote.ClientConfig{
		URL:              config.URL,
		HTTPClientConfig: config.HTTPClientConfig,
		SigV4Config:      config.SigV4Config,
		AzureADConfig:    config.AzureADConfig,
		GoogleIAMConfig:  config.GoogleIAMConfig,
		Headers:          config.Headers,
		RoundRobinDNS:    config.RoundRobinDNS,
	})
	if err != nil {
		return nil, err
	}
	client, ok := writer.(*remote.Client)
	if !ok {
		return nil, fmt.Errorf("unexpected type %T", writer)
	}
	c.mu.client = client.Client
	return c.mu.client, nil
}
