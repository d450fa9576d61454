variable "package" {
  description = "The rpm package of Rubato: an HTTPS address and its SHA-256."
  type        = object({ url = string, sha256 = string })
}

variable "pool_package" {
  description = "The package of the pools' nodes, while they must keep the old one during an upgrade."
  type        = object({ url = string, sha256 = string })
  default     = null
}

variable "nodejs" {
  description = "Node.js of the nodes: 26 for a new cluster, or \"distribution\" for Amazon Linux's package."
  type        = string
}

variable "callers" {
  description = "Networks from which functions may be called, besides the machines of the cluster."
  type        = list(string)
  default     = []
}
