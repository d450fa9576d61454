package main

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
)

// memory is the value of --memory, in MB. Other tools write it as 512Mi, 512MB or 1G, so it takes these, too. As on AWS
// Lambda, 1 MB has 1024 * 1024 bytes.
type memory struct{ mb *int }

func (m memory) String() string {
	if m.mb == nil {
		return "" // pflag asks a value of this type that nobody has set
	}
	return strconv.Itoa(*m.mb)
}

func (m memory) Type() string { return "MB" }

var memoryPattern = regexp.MustCompile(`(?i)^([0-9]{1,9})(?: ?([mg])i?b?)?$`)

func (m memory) Set(s string) error {
	found := memoryPattern.FindStringSubmatch(s)
	if found == nil {
		return errors.New("want a number of MB such as 256, or a size such as 256MB or 1GB")
	}
	n, err := strconv.Atoi(found[1])
	if strings.EqualFold(found[2], "g") {
		n *= 1024
	}
	*m.mb = n
	return err
}
