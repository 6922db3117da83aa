package config

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unicode"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/textfile"
)

// minListedToken is the minimum length of each token in a file that has several. It keeps a comment, or the end of a
// wrapped line, from becoming a token that is easy to guess.
const minListedToken = 16

// tokenEntry is an entry of the setting tokens.
type tokenEntry struct {
	token  auth.Token // without Hash
	file   string     // empty if the entry has sha256
	hashes []string
}

// addTokenEntry adds an entry, and one element of c.Tokens for each of its hashes.
func (c *Config) addTokenEntry(e tokenEntry) {
	c.tokenEntries = append(c.tokenEntries, e)
	for _, hash := range e.hashes {
		e.token.Hash = hash
		c.Tokens = append(c.Tokens, e.token)
	}
}

// readTokenHashes returns the hashes of the tokens in a file, which has one token per line.
func readTokenHashes(file string) (hashes []string, _ error) {
	text, err := textfile.Secret(file)
	if err != nil {
		return nil, err
	}
	if text == "" {
		return nil, fmt.Errorf("%s is empty; write the token to it", file)
	}
	lines := strings.Split(text, "\n")
	for _, line := range lines {
		token := strings.TrimSpace(line)
		if token == "" {
			continue
		}
		if len(lines) > 1 && (len(token) < minListedToken || strings.ContainsFunc(token, unicode.IsSpace)) {
			return nil, fmt.Errorf("%s has several lines, so each must be a token of at least %d characters without spaces", file, minListedToken)
		}
		hashes = append(hashes, fmt.Sprintf("%x", sha256.Sum256([]byte(token))))
	}
	return hashes, nil
}

// RereadTokens returns a copy of c with the current contents of its token files, or c itself if they have not changed.
// The tokens of a file that is empty, missing or invalid are revoked. The error reports such files, and the result is valid
// even then.
func (c *Config) RereadTokens() (*Config, error) {
	out := *c
	out.Tokens = nil
	out.tokenEntries = nil
	changed := false
	var errs []error
	for _, e := range c.tokenEntries {
		hashes, err := e.currentHashes()
		revoked := err != nil
		if revoked {
			errs = append(errs, fmt.Errorf("token %q: %w", e.token.Name, err))

			// The tokens stay listed, so that authentication stays on, and so that their senders are recognized and retry
			// while the file is being rewritten.
			hashes = e.hashes
		}

		changed = changed || revoked != e.token.Revoked || !slices.Equal(hashes, e.hashes)
		e.hashes = hashes
		e.token.Revoked = revoked
		out.addTokenEntry(e)
	}
	if !changed {
		return c, errors.Join(errs...)
	}
	return &out, errors.Join(errs...)
}

// currentHashes reads the file of the entry again, if it has one. A pipe can be read only once.
func (e *tokenEntry) currentHashes() ([]string, error) {
	if e.file == "" {
		return e.hashes, nil
	}
	if info, err := os.Stat(e.file); err == nil && !info.Mode().IsRegular() {
		return e.hashes, nil
	}
	return readTokenHashes(e.file)
}
