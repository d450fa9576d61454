module "west" {
  source  = "./network"
  network = "10.1.0.0/16"
  subnets = {
    us-west-2a       = "10.1.1.0/24"
    us-west-2b       = "10.1.2.0/24"
    us-west-2c       = "10.1.3.0/24"
    us-west-2-lax-1a = "10.1.9.0/24" # a Local Zone in Los Angeles; turn it on for your account first
  }
}

module "east" {
  source    = "./network"
  providers = { aws = aws.virginia }
  network   = "10.2.0.0/16"
  subnets = {
    us-east-1a = "10.2.1.0/24"
    us-east-1b = "10.2.2.0/24"
    us-east-1c = "10.2.3.0/24"
  }
}

module "europe" {
  source    = "./network"
  providers = { aws = aws.frankfurt }
  network   = "10.3.0.0/16"
  subnets = {
    eu-central-1a = "10.3.1.0/24"
    eu-central-1b = "10.3.2.0/24"
    eu-central-1c = "10.3.3.0/24"
  }
}

# The regions reach each other by private addresses.
module "west_east" {
  source      = "./peering"
  providers   = { aws = aws, aws.peer = aws.virginia }
  from        = module.west
  to          = module.east
  peer_region = "us-east-1"
}

module "west_europe" {
  source      = "./peering"
  providers   = { aws = aws, aws.peer = aws.frankfurt }
  from        = module.west
  to          = module.europe
  peer_region = "eu-central-1"
}

module "east_europe" {
  source      = "./peering"
  providers   = { aws = aws.virginia, aws.peer = aws.frankfurt }
  from        = module.east
  to          = module.europe
  peer_region = "eu-central-1"
}
