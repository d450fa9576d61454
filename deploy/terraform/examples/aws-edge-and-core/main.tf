# Three regions, each with one server of the hub, and an edge site in Los Angeles.
locals {
  networks = { oregon = "10.1", virginia = "10.2", frankfurt = "10.3" }
}

module "settings" {
  source = "../../modules/settings"

  regions = keys(local.networks)
  zones = merge({ for name, _ in local.networks : name => { tier = "core", region = name, site = name } }, {
    control     = { tier = "core", region = "global" }
    los-angeles = { tier = "edge", region = "oregon", site = "los-angeles" }
  })
  machines = merge({
    angeles-1 = { zone = "los-angeles", address = "10.1.9.10", server = true }
    angeles-2 = { zone = "los-angeles", address = "10.1.9.11" }
    }, [for name, network in local.networks : {
      "${name}-hub" = { zone = "control", address = "${network}.1.9", server = true, roles = ["scheduler"] }
      "${name}-1"   = { zone = name, address = "${network}.1.10", server = true, roles = ["scheduler"] }
      "${name}-2"   = { zone = name, address = "${network}.2.10", server = true, roles = ["scheduler"] }
      "${name}-3"   = { zone = name, address = "${network}.3.10", server = true, roles = ["scheduler"] }
  }]...)
  pools    = { for name, network in local.networks : name => ["${network}.0.0/22"] }
  callers  = concat([for network in local.networks : "${network}.0.0/16"], var.callers)
  settings = { by_use = true, peers = true } # usage-based accounting; nodes fetch code from each other
  package  = var.package
  nodejs   = var.nodejs

  pool_package = var.pool_package

  cluster_networks = [for network in local.networks : "${network}.0.0/16"]
}

module "oregon" {
  source   = "../../modules/aws-site"
  name     = "oregon"
  settings = module.settings
  vpc_id   = module.west.vpc_id
  subnets  = { for zone in ["us-west-2a", "us-west-2b", "us-west-2c"] : zone => module.west.subnets[zone] }
  machines = {
    oregon-hub = { availability_zone = "us-west-2a" }
    oregon-1   = { availability_zone = "us-west-2a" }
    oregon-2   = { availability_zone = "us-west-2b" }
    oregon-3   = { availability_zone = "us-west-2c" }
  }
  pools = { oregon = { min = 2, max = 20 } }
}

module "los_angeles" {
  source   = "../../modules/aws-site"
  name     = "los-angeles"
  settings = module.settings
  vpc_id   = module.west.vpc_id
  subnets  = { us-west-2-lax-1a = module.west.subnets["us-west-2-lax-1a"] }
  machines = {
    angeles-1 = { availability_zone = "us-west-2-lax-1a", instance_type = "c5.2xlarge" }
    angeles-2 = { availability_zone = "us-west-2-lax-1a", instance_type = "c5.2xlarge" }
  }
  disk_type     = "gp2"
  load_balancer = false # few Local Zones offer one: callers list both gateways in RUBATO_SERVER
}

module "virginia" {
  source    = "../../modules/aws-site"
  providers = { aws = aws.virginia }
  name      = "virginia"
  settings  = module.settings
  vpc_id    = module.east.vpc_id
  subnets   = module.east.subnets
  machines = {
    virginia-hub = { availability_zone = "us-east-1a" }
    virginia-1   = { availability_zone = "us-east-1a" }
    virginia-2   = { availability_zone = "us-east-1b" }
    virginia-3   = { availability_zone = "us-east-1c" }
  }
  pools = { virginia = { max = 20 } }
}

module "frankfurt" {
  source    = "../../modules/aws-site"
  providers = { aws = aws.frankfurt }
  name      = "frankfurt"
  settings  = module.settings
  vpc_id    = module.europe.vpc_id
  subnets   = module.europe.subnets
  machines = {
    frankfurt-hub = { availability_zone = "eu-central-1a" }
    frankfurt-1   = { availability_zone = "eu-central-1a" }
    frankfurt-2   = { availability_zone = "eu-central-1b" }
    frankfurt-3   = { availability_zone = "eu-central-1c" }
  }
  pools = { frankfurt = { max = 20 } }
}
