variable "name" {
  description = "Name of this site, for example oregon. Names of its resources begin with CLUSTER-NAME."
  type        = string

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]*$", var.name)) && length("${var.settings.cluster}-${var.name}") <= 32
    error_message = "name must be lower-case letters, digits and hyphens; with the cluster's name at most 31 of them."
  }
}

variable "settings" {
  description = "The module settings: settings = module.settings."
  type = object({
    cluster           = string
    health_check_path = optional(string, "/readyz")
    machines = map(object({
      place      = optional(string, "")
      address    = string
      roles      = set(string)
      control    = optional(bool, false)
      cloud_init = string
    }))
    pools = map(object({ place = optional(string, ""), cloud_init = string }))
    ports = map(object({
      role     = string
      port     = number
      networks = list(string)
      by_place = optional(map(list(string)))
    }))
  })
  nullable = false

  validation {
    condition     = alltrue([for m in var.settings.machines : m.cloud_init != null])
    error_message = "Set package in the module settings, so that the machines can install Rubato."
  }
}

variable "vpc_id" {
  description = "VPC of this site."
  type        = string
}

variable "subnets" {
  description = "Subnets for machines and the load balancer, by Availability Zone or Local Zone."
  type        = map(string)
}

variable "machines" {
  description = "Which machines of the settings are here. Their addresses must be in the subnet of their zone."
  type = map(object({
    availability_zone = string
    instance_type     = optional(string, "m7i.large")
    disk_gb           = optional(number, 50) # for the state; it survives the instance
  }))

  validation {
    condition     = alltrue([for name in keys(var.machines) : contains(keys(var.settings.machines), name)])
    error_message = "A machine is missing in the module settings."
  }
  validation {
    condition     = alltrue([for m in var.machines : contains(keys(var.subnets), m.availability_zone)])
    error_message = "A machine is in an availability_zone that is missing in subnets."
  }
}

variable "pools" {
  description = "Which pools of the settings are here. The number of nodes follows their load."
  type = map(object({
    instance_type = optional(string, "m7i.large")
    disk_gb       = optional(number, 30) # for the system, code, images and caches
    min           = optional(number, 1)
    max           = number
    cpu_percent   = optional(number, 60) # mean load at which the pool stays as it is
  }))
  default = {}

  validation {
    condition     = alltrue([for zone in keys(var.pools) : contains(keys(var.settings.pools), zone)])
    error_message = "A pool is missing in the module settings."
  }
}

variable "load_balancer" {
  description = "Whether a load balancer is placed before the gateways. Not every Local Zone offers one."
  type        = bool
  default     = true
}

variable "internal" {
  description = "Whether the load balancer has private addresses only."
  type        = bool
  default     = true
}

variable "disk_type" {
  description = "Type of all disks. Some Local Zones have only gp2."
  type        = string
  default     = "gp3"
}

variable "image" {
  description = "Public parameter that names the image: Amazon Linux 2023 for the processor of the instance types."
  type        = string
  default     = "/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-x86_64"
}

variable "policies" {
  description = "More IAM policies for the machines, by ARN, for example for Session Manager."
  type        = set(string)
  default     = []
}
