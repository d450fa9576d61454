package keyring

import (
	"crypto/aes"
	"crypto/cipher"
	"slices"
)

// ForSite derives the keys of the joined site with this account. They do not reveal those of r.
func (r Ring) ForSite(account string) (site Ring) {
	for _, k := range r {
		site = append(site, newKey(k.mac([]byte("rubato site key\x00"+account))))
	}
	return site
}

// Reseal encrypts what the key id has sealed for a joined site. It keeps the nonce, which is as unique under the
// derived key as under the original. So the result is always the same, and a pull replaces no sandboxes.
func (r Ring) Reseal(account, id, tenant, name string, ciphertext []byte) (siteID string, sealed []byte, _ error) {
	value, err := r.Open(id, tenant, name, ciphertext)
	if err != nil {
		return "", nil, err
	}
	key := r.ForSite(account)[r.index(id)]
	block, _ := aes.NewCipher(key.secret) // the length is valid
	aead, err := cipher.NewGCM(block)
	if err != nil {
		return "", nil, err
	}
	nonce := ciphertext[:aead.NonceSize()]
	return key.ID, aead.Seal(slices.Clone(nonce), nonce, []byte(value), associatedData(tenant, name)), nil
}
