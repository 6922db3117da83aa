package config

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"golang.org/x/crypto/bcrypt"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// userFault tells what is wrong with an entry of users, without the hash.
func userFault(m map[string]string) error {
	hash := m["password-hash"]
	if _, err := bcrypt.Cost([]byte(hash)); err != nil {
		const remedy = "; create one with strandline hash-password"
		switch {
		case strings.HasPrefix(hash, "$apr1$"), strings.HasPrefix(hash, "{SHA}"):
			return errors.New("password-hash: legacy htpasswd hashes are not supported, only bcrypt" + remedy)
		case strings.Contains(hash, ":$2"):
			return errors.New("password-hash: this is a whole htpasswd line: remove the name and the colon")
		}
		return errors.New("password-hash: not a bcrypt hash" + remedy)
	}
	if strings.Contains(m["name"], ":") {
		return errors.New("name: must not contain a colon")
	}
	return roleFault(m)
}

// tokenFault validates an entry of tokens. Its error does not contain the hash.
// If the entry names a file, it sets sha256 to the comma-separated hashes of the tokens in that file.
func tokenFault(m map[string]string) error {
	switch {
	case m["file"] == "" && m["sha256"] == "":
		return errors.New("sha256 is missing; set it, or set file")
	case m["file"] != "" && m["sha256"] != "":
		return errors.New("set either sha256 or file, not both")
	case m["file"] != "":
		hashes, err := readTokenHashes(m["file"])
		if err != nil {
			return fmt.Errorf("file: %w", err)
		}
		m["sha256"] = strings.Join(hashes, ",")
	default:
		if err := checkTokenHash(m["sha256"]); err != nil {
			return err
		}
	}
	if _, err := expiryOf(m); err != nil {
		return errors.New("expires: expected a date such as 2030-01-31, or a time such as 2030-01-31T12:00:00Z")
	}
	return roleFault(m)
}

func checkTokenHash(sum string) error {
	if b, err := hex.DecodeString(sum); err == nil && len(b) == 32 {
		return nil
	}
	if first, rest, more := strings.Cut(sum, " "); more && len(first) == 64 {
		return fmt.Errorf("sha256: remove %q, which sha256sum prints after the hash", strings.TrimSpace(rest))
	}
	return errors.New("sha256: expected the token's hash as 64 hexadecimal digits: printf %s TOKEN | sha256sum")
}

// expiryOf returns the expiry time of a token, or zero if it has none. A date means its start in UTC.
func expiryOf(m map[string]string) (time.Time, error) {
	switch len(m["expires"]) {
	case 0:
		return time.Time{}, nil
	case len(time.DateOnly):
		return time.Parse(time.DateOnly, m["expires"])
	}
	return time.Parse(time.RFC3339, m["expires"])
}

func roleOf(m map[string]string) auth.Role { return auth.Role(strings.ToLower(m["role"])) }

// parseScope parses a YAML list of selectors.
func parseScope(n *yaml.Node) (*scope.Scope, error) {
	var selectors []string
	if n.Decode(&selectors) != nil || len(selectors) != len(n.Content) {
		return nil, errors.New(`expected a list of quoted selectors, such as ['{namespace="shop"}']`)
	}
	if slices.Contains(selectors, everything) {
		return nil, errors.New("in a list, everything would select only the metric of that name; " +
			"to grant all series, write `scope: everything` without brackets")
	}
	return scope.Parse(selectors)
}

// scopeOf returns the scope of an entry that roleFault has accepted.
func scopeOf(m map[string]string) *scope.Scope {
	s, _ := scope.FromString(m["scope"])
	return s
}

func roleFault(m map[string]string) error {
	if _, err := scope.FromString(m["scope"]); err != nil {
		return err
	}
	switch roleOf(m) {
	case auth.Read, auth.Write, auth.Editor, auth.Admin:
		return limitsFault(m)
	}
	return fmt.Errorf("role: %q is not one of read, write, editor, admin", m["role"])
}

// limitKeys are those that an entry may have, of its own limits.
func limitKeys() []string {
	return []string{quota.Requests + "?", quota.Samples + "?", quota.Reads + "?", quota.Series + "?", quota.QuerySamples + "?"}
}

func limitsFault(m map[string]string) error {
	for _, k := range []string{quota.Requests, quota.Samples} {
		if v, err := strconv.ParseFloat(m[k], 64); m[k] != "" && (err != nil || !(v > 0) || math.IsInf(v, 0)) {
			return fmt.Errorf("%s: must be a rate per second greater than 0", k)
		}
	}
	for _, k := range []string{quota.Reads, quota.Series, quota.QuerySamples} {
		if v, err := strconv.Atoi(m[k]); m[k] != "" && (err != nil || v <= 0) {
			return fmt.Errorf("%s: must be an integer greater than 0", k)
		}
	}
	return nil
}

// limitsOf reads what limitsFault finds no fault with.
func limitsOf(m map[string]string) (l quota.Limits) {
	l.Requests, _ = strconv.ParseFloat(m[quota.Requests], 64)
	l.Samples, _ = strconv.ParseFloat(m[quota.Samples], 64)
	l.Reads, _ = strconv.Atoi(m[quota.Reads])
	l.Series, _ = strconv.Atoi(m[quota.Series])
	l.QuerySamples, _ = strconv.Atoi(m[quota.QuerySamples])
	return l
}
