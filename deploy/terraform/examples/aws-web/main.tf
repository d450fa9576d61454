# One region: three servers, a pool of nodes, and Caddy for the visitors of public functions.
locals {
  zones = { for i, letter in ["a", "b", "c"] : "${var.region}${letter}" => "10.1.${i + 1}" }
  servers = { for zone, network in local.zones :
    "server-${substr(zone, -1, 1)}" => { zone = zone, ip = "${network}.10" }
  }
  proxy = "10.1.9.9" # in a subnet of its own, so that no node can get this trusted address
}

module "network" {
  source  = "../aws-edge-and-core/network"
  network = "10.1.0.0/16"
  subnets = { for zone, network in local.zones : zone => "${network}.0/24" }
}

module "settings" {
  source = "../../modules/settings"

  zones = { core = { tier = "core", region = "main" } }
  machines = merge(
    { for name, s in local.servers : name => { zone = "core", address = s.ip, server = true, roles = ["scheduler"] } },
    { for name, address in var.more_nodes : name => { zone = "core", address = address, roles = ["node"] } },
  )
  pools   = { core = ["10.1.0.0/22"] }
  callers = [module.network.network] # the API stays in the VPC
  settings = {
    by_use    = true
    scheduler = { gateway = { domain = var.domain, trusted_proxies = [local.proxy] } }
  }
  package      = var.package
  pool_package = var.pool_package

  cluster_networks     = [module.network.network]
  nodejs               = 26
  recommended_settings = true
}

module "site" {
  source   = "../../modules/aws-site"
  name     = "main"
  settings = module.settings
  vpc_id   = module.network.vpc_id
  subnets  = module.network.subnets
  machines = merge(
    { for name, s in local.servers : name => { availability_zone = s.zone } },
    { for name in keys(var.more_nodes) : name => { availability_zone = "${var.region}a" } },
  )
  pools = { core = { min = 2, max = 20 } }
}
