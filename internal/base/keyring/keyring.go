// Package keyring encrypts secrets with AES-256-GCM, and reads and writes the file with their keys. Schedulers use it
// to encrypt and decrypt; "rubato init", "up" and "restore" write the file. It stores no secrets. The hub key has a
// file of the same format, and also signs. A Ring and a Hub are immutable, and so safe for concurrent use.
package keyring

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/base/bom"
	"github.com/rubato-faas/rubato/internal/base/durable"
)

// File is the usual name of the key file.
const File = "secrets.key"

const keyBytes = 32

// ErrNoKey means that the ring lacks the key that is needed.
var ErrNoKey = errors.New("no key")

// Ring has the keys of one file. The first one encrypts, and all decrypt. It is empty if there is no file.
type Ring []Key

// Key is one key.
type Key struct {
	// ID is its fingerprint, which is not secret.
	ID     string
	secret []byte
	aead   cipher.AEAD
}

func (k Key) String() string { return k.ID }

// Generate returns a ring with one new key.
func Generate() Ring {
	secret := make([]byte, keyBytes)
	_, _ = rand.Read(secret) // never fails
	return Ring{newKey(secret)}
}

func newKey(secret []byte) Key {
	block, _ := aes.NewCipher(secret)              // the length is valid
	aead, _ := cipher.NewGCMWithRandomNonce(block) // and the cipher is AES
	sum := sha256.Sum256(append([]byte("rubato secrets key\x00"), secret...))
	return Key{hex.EncodeToString(sum[:8]), secret, aead}
}

// Parse reads a key file: one key of 32 bytes per line, in base64 or hex, and comments. Errors never quote it.
func Parse(text []byte) (r Ring, err error) {
	text = bom.Decode(text)
	if slices.Contains(text, 0) {
		return nil, errors.New("binary data: want text in UTF-8")
	}
	for i, line := range strings.Split(string(text), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		decode := base64.StdEncoding.DecodeString
		if len(line) == hex.EncodedLen(keyBytes) {
			decode = hex.DecodeString
		}
		secret, err := decode(line)
		if err != nil || len(secret) != keyBytes {
			return nil, fmt.Errorf(`line %d: want %d bytes in base64, as from "openssl rand -base64 %[2]d"`, i+1, keyBytes)
		}
		r = r.With(Ring{newKey(secret)})
	}
	if len(r) == 0 {
		return nil, errors.New("it contains no key")
	}
	return r, nil
}

// Read reads a key file. The ring is empty if the file does not exist.
func Read(path string) (Ring, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}

// Text returns the content of the ring's file.
func (r Ring) Text() []byte {
	return r.text("# Keys of Rubato's secrets. The first one encrypts, and all decrypt.\n" +
		"# Give this file only to schedulers, and keep a backup: without it, all secrets are lost.\n")
}

func (r Ring) text(comment string) []byte {
	text := []byte(comment)
	for _, k := range r {
		text = append(base64.StdEncoding.AppendEncode(text, k.secret), '\n')
	}
	return text
}

// Write replaces a key file. Only its owner can read it.
func (r Ring) Write(path string) error { return durable.Write(path, r.Text()) }

// With returns a ring with the keys of r, followed by the further ones of other.
func (r Ring) With(other Ring) Ring {
	all := slices.Clone(r)
	for _, k := range other {
		if !all.Has(k.ID) {
			all = append(all, k)
		}
	}
	return all
}

// IDs returns the fingerprints of the keys, in order.
func (r Ring) IDs() []string {
	ids := make([]string, len(r))
	for i, k := range r {
		ids[i] = k.ID
	}
	return ids
}

// Has reports whether the ring has the key with a fingerprint.
func (r Ring) Has(id string) bool { return r.index(id) >= 0 }

func (r Ring) index(id string) int {
	return slices.IndexFunc(r, func(k Key) bool { return k.ID == id })
}

// Seal encrypts the value of a tenant's secret. The result cannot be decrypted for another tenant or name.
func (k Key) Seal(tenant, name, value string) []byte {
	return k.aead.Seal(nil, nil, []byte(value), associatedData(tenant, name))
}

// Open decrypts what the key id has sealed.
func (r Ring) Open(id, tenant, name string, ciphertext []byte) (string, error) {
	i := r.index(id)
	if i < 0 {
		return "", ErrNoKey
	}
	value, err := r[i].aead.Open(nil, nil, ciphertext, associatedData(tenant, name))
	return string(value), err
}

// associatedData is unambiguous, since names have no slashes.
func associatedData(tenant, name string) []byte { return []byte("secret/" + tenant + "/" + name) }
