package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/strandline-db/strandline/shard/objstore"
)

// credentialChain finds credentials in the same order as the AWS SDKs. Unlike credentials.Chain, it
// reports why there are none instead of sending anonymous requests.
type credentialChain struct {
	sources []credentialSource

	mu      sync.Mutex
	current credentials.Provider // nil before the first success
	secrets [2]credentials.Value // the current and the previous credentials
}

type credentialSource struct {
	name     string
	provider credentials.Provider
}

func newCredentialChain(transport http.RoundTripper, region string, instance bool) *credentialChain {
	c := &credentialChain{sources: []credentialSource{{"environment", &credentials.EnvAWS{}}}}
	// The IAM provider uses web identity if the token file is set, and a metadata service otherwise.
	iam := &credentials.IAM{Client: &http.Client{Transport: transport}, Region: region}
	if os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "" {
		iam.Endpoint = cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"))
		c.sources = append(c.sources, credentialSource{"web identity", iam})
		return c
	}
	c.sources = append(c.sources, credentialSource{"credentials file", sharedFiles{&credentials.FileAWSCredentials{}}})
	if instance {
		iam.Endpoint = os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT")
		c.sources = append(c.sources, credentialSource{"instance credentials", iam})
	}
	return c
}

// RetrieveWithCredContext implements credentials.Provider.
func (c *credentialChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	for _, source := range c.sources {
		v, err := source.provider.RetrieveWithCredContext(cc)
		if err != nil {
			return v, fmt.Errorf("%w: %s: %s", objstore.ErrDenied, source.name, c.redact(err.Error()))
		}
		if v.AccessKeyID != "" && v.SecretAccessKey != "" {
			c.use(source.provider, v)
			return v, nil
		}
	}
	return credentials.Value{}, fmt.Errorf("%w: no credentials found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, create ~/.aws/credentials, "+
		"use web identity, or enable object-store-instance-credentials", objstore.ErrDenied)
}

func (c *credentialChain) use(p credentials.Provider, v credentials.Value) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current = p; c.secrets[0] != v {
		c.secrets = [2]credentials.Value{v, c.secrets[0]}
	}
}

// latest returns the credentials that were retrieved last.
func (c *credentialChain) latest() credentials.Value {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.secrets[0]
}

// Retrieve implements credentials.Provider.
func (c *credentialChain) Retrieve() (credentials.Value, error) {
	return c.RetrieveWithCredContext(nil)
}

// IsExpired implements credentials.Provider.
func (c *credentialChain) IsExpired() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current == nil || c.current.IsExpired()
}

// redact removes the credentials and the web identity token from text.
func (c *credentialChain) redact(text string) string {
	token, _ := os.ReadFile(os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"))
	secrets := []string{strings.TrimSpace(string(token))}
	c.mu.Lock()
	for _, v := range c.secrets {
		secrets = append(secrets, v.SessionToken, v.SecretAccessKey, v.AccessKeyID)
	}
	c.mu.Unlock()
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "<redacted>")
		}
	}
	return text
}

// sharedFiles reads ~/.aws/credentials and ~/.aws/config. It treats missing files as empty, and hides
// syntax errors, because they quote the line.
type sharedFiles struct {
	*credentials.FileAWSCredentials
}

func (f sharedFiles) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	v, err := f.FileAWSCredentials.RetrieveWithCredContext(cc)
	_, homeErr := os.UserHomeDir()
	profile := os.Getenv("AWS_PROFILE")
	switch {
	case err == nil || errors.Is(err, fs.ErrPermission):
		return v, err
	case profile == "" && (errors.Is(err, fs.ErrNotExist) || homeErr != nil && err.Error() == homeErr.Error()):
		return v, nil
	}
	return v, fmt.Errorf("profile %q is missing, incomplete or invalid; check it with `aws configure list`", cmp.Or(profile, "default"))
}
