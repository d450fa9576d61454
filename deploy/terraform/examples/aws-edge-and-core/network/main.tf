# A VPC with a public subnet in each zone. Security groups close it.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "network" {
  description = "Network of the VPC."
  type        = string
}

variable "subnets" {
  description = "Networks of the subnets, by Availability Zone or Local Zone."
  type        = map(string)
}

resource "aws_vpc" "this" {
  cidr_block           = var.network
  enable_dns_hostnames = true
}

resource "aws_subnet" "this" {
  for_each = var.subnets

  vpc_id                  = aws_vpc.this.id
  availability_zone       = each.key
  cidr_block              = each.value
  map_public_ip_on_launch = true
}

resource "aws_internet_gateway" "this" {
  vpc_id = aws_vpc.this.id
}

# All subnets use the main route table.
resource "aws_route" "internet" {
  route_table_id         = aws_vpc.this.main_route_table_id
  destination_cidr_block = "0.0.0.0/0"
  gateway_id             = aws_internet_gateway.this.id
}

output "vpc_id" {
  value = aws_vpc.this.id
}

output "route_table_id" {
  value = aws_vpc.this.main_route_table_id
}

output "subnets" {
  description = "IDs of the subnets, by zone."
  value       = { for zone, s in aws_subnet.this : zone => s.id }
}

output "network" {
  value = var.network
}
