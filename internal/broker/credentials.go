package broker

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/internal/base/bom"
)

// maxCredentialBytes limits a password file, a credentials file and a secret. It is MQTT's limit for a password.
const maxCredentialBytes = 1<<16 - 1

// endpoint reads the files, and returns an Endpoint with the operator's credentials and without Dial.
func (c *Config) endpoint() (Endpoint, error) {
	e := Endpoint{
		Addresses: c.HostPorts(), User: c.User, Password: string(c.Password), Mechanism: c.mechanism(),
		CredentialsFile: c.CredentialsFile,
	}
	var err error
	if c.TLS.Enabled() {
		if e.TLS, err = c.TLS.Client(); err != nil {
			return Endpoint{}, fmt.Errorf("tls: %w", cmp.Or(errors.Unwrap(err), err))
		}
		e.TLS.MinVersion, e.TLS.ServerName = tls.VersionTLS12, c.TLS.ServerName // many brokers lack TLS 1.3
	}
	if c.PasswordFile != "" {
		if e.Password, err = readPassword(c.PasswordFile); err != nil {
			return Endpoint{}, fmt.Errorf("password_file: %w", err)
		}
	}
	if c.CredentialsFile != "" {
		text, err := readCredentials(c.CredentialsFile)
		if err != nil {
			return Endpoint{}, fmt.Errorf("credentials_file: %w", err)
		}
		if !strings.Contains(text, "NATS USER JWT") {
			return Endpoint{}, fmt.Errorf("credentials_file: %s has no user JWT: want a .creds file", c.CredentialsFile)
		}
	}
	return e, nil
}

func readCredentials(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, maxCredentialBytes+1))
	if len(text) > maxCredentialBytes {
		return "", fmt.Errorf("%s has more than %d bytes", name, maxCredentialBytes)
	}
	return string(text), err
}

func readPassword(name string) (string, error) {
	text, err := readCredentials(name)
	if err != nil {
		return "", err
	}
	if text, err = singleLine(text); err != nil {
		return "", fmt.Errorf("%s %w", name, err)
	}
	return text, nil
}

// singleLine removes what editors and shells add to a line: a byte order mark, and line breaks at the end.
func singleLine(text string) (string, error) {
	text = strings.TrimRight(string(bom.Decode([]byte(text))), "\r\n")
	switch {
	case text == "":
		return "", errors.New("is empty")
	case len(text) > maxCredentialBytes:
		return "", fmt.Errorf("has more than %d bytes", maxCredentialBytes)
	case !utf8.ValidString(text) || strings.Contains(text, "\x00"):
		return "", errors.New("is not UTF-8 text")
	case strings.ContainsFunc(text, func(r rune) bool { return r != '\t' && unicode.IsControl(r) }):
		return "", errors.New("has several lines, or control characters")
	}
	return text, nil
}

// parseSecret reads the value of a source's secret. Its errors continue "the secret NAME".
func parseSecret(kind Kind, secret []byte) (user, password string, err error) {
	text, err := singleLine(string(secret))
	if err != nil {
		return "", "", err
	}
	user, password, found := strings.Cut(text, ":")
	switch {
	case kind == NATS && !found:
		return "", text, nil
	case password == "" || user == "" && kind != NATS:
		return "", "", errors.New("lacks a user or a password")
	}
	return user, password, nil
}
