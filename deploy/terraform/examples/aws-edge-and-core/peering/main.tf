# Connects the VPCs of two regions.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws", configuration_aliases = [aws.peer] }
  }
}

variable "from" {
  description = "The module network of this region."
  type        = object({ vpc_id = string, route_table_id = string, network = string })
}

variable "to" {
  description = "The module network of the peer."
  type        = object({ vpc_id = string, route_table_id = string, network = string })
}

variable "peer_region" {
  description = "AWS region of the peer."
  type        = string
}

resource "aws_vpc_peering_connection" "this" {
  vpc_id      = var.from.vpc_id
  peer_vpc_id = var.to.vpc_id
  peer_region = var.peer_region
}

resource "aws_vpc_peering_connection_accepter" "this" {
  provider                  = aws.peer
  vpc_peering_connection_id = aws_vpc_peering_connection.this.id
  auto_accept               = true
}

resource "aws_route" "there" {
  route_table_id            = var.from.route_table_id
  destination_cidr_block    = var.to.network
  vpc_peering_connection_id = aws_vpc_peering_connection_accepter.this.id
}

resource "aws_route" "back" {
  provider                  = aws.peer
  route_table_id            = var.to.route_table_id
  destination_cidr_block    = var.from.network
  vpc_peering_connection_id = aws_vpc_peering_connection_accepter.this.id
}
