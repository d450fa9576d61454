variable "domain" {
  description = "Each public function is served at https://NAME.DOMAIN."
  type        = string

  validation {
    condition     = can(regex("^([a-z0-9-]+\\.)+[a-z0-9-]+$", var.domain))
    error_message = "domain must be a host name in lower case, such as fn.example.com."
  }
}

variable "package" {
  description = "The rpm package of Rubato: an HTTPS address and its SHA-256."
  type        = object({ url = string, sha256 = string })
}

variable "pool_package" {
  description = "The package of the pools' nodes, while they must keep the old one during an upgrade."
  type        = object({ url = string, sha256 = string })
  default     = null
}

variable "caddy" {
  description = "A release of Caddy 2.11 or later for linux_amd64, as tar.gz: an HTTPS address and its SHA-256."
  type        = object({ url = string, sha256 = string })
}

variable "region" {
  description = "AWS region. It needs the Availability Zones a, b and c."
  type        = string
  default     = "us-west-2"
}

variable "more_nodes" {
  description = "Nodes with a fixed address beside the pool, by name. Their addresses are in 10.1.1.0/24."
  type        = map(string)
  default     = {}
}
