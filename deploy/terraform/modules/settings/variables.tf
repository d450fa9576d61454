variable "cluster" {
  description = "Name of the cluster. Names of cloud resources begin with it."
  type        = string
  default     = "rubato"

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{0,19}$", var.cluster))
    error_message = "cluster must be 1 to 20 lower-case letters, digits and hyphens, and begin with a letter."
  }
}

variable "zones" {
  description = "Zones by name. A zone is a set of nodes with its own schedulers."
  type = map(object({
    tier   = string               # edge or core
    region = string               # a name of your choice for the place
    site   = optional(string, "") # edge site with servers of its own, which goes on without its link to the others
  }))

  validation {
    condition     = alltrue([for z in var.zones : contains(["edge", "core"], z.tier)])
    error_message = "The tier of a zone must be edge or core."
  }
  validation {
    condition = alltrue([
      for z in var.zones : can(regex("^([a-z0-9][a-z0-9-]{0,29})?$", z.site)) && z.site != "hub"
    ])
    error_message = "The site of a zone must be 1 to 30 lower-case letters, digits and hyphens, and not hub."
  }
}

variable "regions" {
  description = "Sites that are regions. With any, the hub is only the control plane, and its machines run no nodes."
  type        = list(string)
  default     = []

  validation {
    condition     = alltrue([for r in var.regions : r != "" && contains([for z in var.zones : z.site], r)])
    error_message = "Each region must be the site of a zone."
  }
  validation {
    condition = length(var.regions) == 0 || alltrue([
      for m in var.machines : m.roles == toset(["scheduler"]) if try(var.zones[m.zone].site, "") == ""
    ])
    error_message = "With regions, each machine of the hub must have roles = [\"scheduler\"]."
  }
}

variable "machines" {
  description = "Machines with a fixed address, by name."
  type = map(object({
    address = string # IPv4 address at which the other machines reach it
    zone    = string
    server  = optional(bool, false) # runs NATS, etcd and, outside of sites, a coordinator
    roles   = optional(set(string), ["scheduler", "node"])
  }))

  validation {
    condition = contains([1, 3, 5], length([
      for m in var.machines : m if m.server && try(var.zones[m.zone].site, "") == ""
    ]))
    error_message = "One, three or five machines must have server = true, because a majority of them must agree."
  }
  validation {
    condition = alltrue([for site in setsubtract([for z in var.zones : z.site], [""]) : contains([1, 3], length([
      for m in var.machines : m if m.server && try(var.zones[m.zone].site, "") == site
    ]))])
    error_message = "One or three machines of each site must have server = true."
  }
  validation {
    condition = alltrue([
      for m in var.machines : contains(m.roles, "scheduler") if m.server && try(var.zones[m.zone].site, "") != ""
    ])
    error_message = "A machine of a site with server = true needs the role scheduler."
  }
  validation {
    condition     = alltrue([for name in keys(var.machines) : can(regex("^[a-z0-9][a-z0-9-]{0,29}$", name))])
    error_message = "The name of a machine must be 1 to 30 lower-case letters, digits and hyphens."
  }
  validation {
    condition     = alltrue([for m in var.machines : can(cidrhost("${m.address}/32", 0))])
    error_message = "The address of a machine must be an IPv4 address, for example 10.0.0.1."
  }
  validation {
    condition     = length(distinct([for m in var.machines : m.address])) == length(var.machines)
    error_message = "Two machines have the same address."
  }
  validation {
    condition     = alltrue([for m in var.machines : contains(keys(var.zones), m.zone)])
    error_message = "A machine is in a zone that is missing in zones."
  }
  validation {
    condition     = alltrue(flatten([for m in var.machines : [for r in m.roles : contains(["scheduler", "node"], r)]]))
    error_message = "The roles of a machine are scheduler and node. Set server = true for NATS, etcd and a coordinator."
  }
  validation {
    condition     = alltrue([for m in var.machines : m.server || length(m.roles) > 0])
    error_message = "A machine has nothing to run: give it a role, or set server = true."
  }
  validation {
    condition = alltrue([for zone in keys(var.zones) : contains([1, 2, 3], length([
      for m in var.machines : m if m.zone == zone && contains(m.roles, "scheduler")
    ]))])
    error_message = "One to three machines of each zone must have the role scheduler."
  }
}

variable "pools" {
  description = "Pools of nodes whose number changes with the load: the networks of their addresses, by zone."
  type        = map(list(string))
  default     = {}

  validation {
    condition     = alltrue([for zone in keys(var.pools) : contains(keys(var.zones), zone)])
    error_message = "A pool is in a zone that is missing in zones."
  }
  validation {
    condition     = alltrue([for n in flatten(values(var.pools)) : can(cidrhost(n, 0))])
    error_message = "A pool needs networks such as 10.0.1.0/24."
  }
}

variable "settings" {
  description = "More settings for the site.yaml of all machines, for example { log = { level = \"debug\" } }."
  type        = any
  default     = {}
}

variable "recommended_settings" {
  description = "Give schedulers what rubato init writes for a new cluster: home_zones and max_running auto."
  type        = bool
  default     = false
}

variable "cluster_networks" {
  description = "Networks that contain all machines and pools. They replace single addresses for NATS, sites and peers."
  type        = list(string)
  default     = []
}

variable "callers" {
  description = "Networks from which functions may be called."
  type        = list(string)
  default     = []
}

variable "monitoring" {
  description = "Networks from which Prometheus reads metrics."
  type        = list(string)
  default     = []
}

variable "package" {
  description = "Package of Rubato (rpm or deb) for the first start: an HTTPS address and its SHA-256."
  type        = object({ url = string, sha256 = string })
  default     = null

  validation {
    condition     = var.package == null || can(regex("^[0-9a-f]{64}$", var.package.sha256))
    error_message = "package.sha256 must be 64 hexadecimal digits, as sha256sum prints them."
  }
}

variable "pool_package" {
  description = "Package for the nodes of pools, if it is not package. It lets them upgrade after the servers."
  type        = object({ url = string, sha256 = string })
  default     = null

  validation {
    condition     = var.pool_package == null || can(regex("^[0-9a-f]{64}$", var.pool_package.sha256))
    error_message = "pool_package.sha256 must be 64 hexadecimal digits, as sha256sum prints them."
  }
}

variable "fetch_secrets" {
  description = "Shell command that prints the tar.gz with the secrets of machine $NAME of cluster $CLUSTER."
  type        = string
  default     = <<-X
    aws secretsmanager get-secret-value --region "$(cloud-init query region)" --secret-id "$CLUSTER/$NAME" \
      --query SecretBinary --output text | base64 -d
  X
}

variable "data_disk" {
  description = "Device for the state of a machine with a fixed address; null keeps the state on its first disk."
  type        = string
  default     = "/dev/sdf"
}

variable "nodejs" {
  description = "Node.js of the nodes: a major version from nodejs.org, or \"distribution\". Without pools, null is 26."
  type        = string
  default     = null

  validation {
    condition     = var.nodejs == null || can(regex("^([0-9]{2}|distribution)$", var.nodejs))
    error_message = "nodejs must be a major version, such as 26, or \"distribution\"."
  }
  # A pool replaces its nodes when its cloud-init changes, and this module cannot tell a new pool from a running one.
  validation {
    condition = (
      var.nodejs != null || var.install_interpreters != null || length(var.pools) == 0 || var.package == null
    )
    error_message = <<-X
      Pools need the input nodejs. Set it to 26 for a new cluster.
      For a running cluster, "distribution" keeps its Node.js. Another value
      replaces the nodes of all pools, and can break compiled add-ons.
    X
  }
}

variable "install_interpreters" {
  description = "Shell commands that install python3 and node on nodes; null follows nodejs, and empty installs none."
  type        = string
  default     = null
}

variable "untrusted_tenants" {
  description = "Restrict all nodes as rubato init --untrusted-tenants does, and install gVisor on them."
  type        = bool
  nullable    = false
  default     = false
}

variable "install_gvisor" {
  description = "Shell commands that install runsc on nodes for untrusted tenants; empty installs nothing."
  type        = string
  nullable    = false
  default     = <<-X
    if command -v runsc; then
      exit 0
    elif command -v apt-get; then
      apt-get update
      DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends runsc
    else
      # gVisor publishes no rpm.
      dnf install -y bzip2
      cd "$(mktemp -d)"
      archive="https://storage.googleapis.com/gvisor/releases/release/latest/$(uname -m)/gvisor.tar.bz2"
      curl -fsSL --remote-name-all "$archive" "$archive.sha512"
      sha512sum --check ./*.sha512
      tar --extract --no-same-owner --file gvisor.tar.bz2 --directory /usr/local/bin
    fi
  X
}
