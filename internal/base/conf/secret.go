package conf

// Secret is a string that fmt and encoding/json print as Redacted. Load accepts only text for it, since YAML would
// read the password 0123 as the number 83. Its field also needs the tag `secret:"true"`.
type Secret string

// String returns Redacted.
func (Secret) String() string { return Redacted }

// MarshalText returns Redacted.
func (Secret) MarshalText() ([]byte, error) { return []byte(Redacted), nil }
