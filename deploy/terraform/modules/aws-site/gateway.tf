# The load balancer passes TLS through to the gateways.
locals {
  gateway = var.settings.ports.gateway
  gateways = {
    for name, m in local.machines : name => m if var.load_balancer && contains(m.roles, "scheduler") && !m.control
  }
}

resource "aws_security_group" "load_balancer" {
  count = var.load_balancer ? 1 : 0

  name        = "${local.site}-load-balancer"
  description = "Load balancer before the gateways of Rubato"
  vpc_id      = var.vpc_id
}

resource "aws_vpc_security_group_ingress_rule" "caller" {
  for_each = toset(var.load_balancer ? local.gateway.networks : [])

  security_group_id = aws_security_group.load_balancer[0].id
  cidr_ipv4         = each.key
  ip_protocol       = "tcp"
  from_port         = local.gateway.port
  to_port           = local.gateway.port
}

resource "aws_vpc_security_group_egress_rule" "gateway" {
  count = var.load_balancer ? 1 : 0

  security_group_id            = aws_security_group.load_balancer[0].id
  referenced_security_group_id = aws_security_group.role["scheduler"].id
  ip_protocol                  = "tcp"
  from_port                    = local.gateway.port
  to_port                      = local.gateway.port
}

resource "aws_vpc_security_group_ingress_rule" "load_balancer" {
  count = var.load_balancer ? 1 : 0

  security_group_id            = aws_security_group.role["scheduler"].id
  referenced_security_group_id = aws_security_group.load_balancer[0].id
  ip_protocol                  = "tcp"
  from_port                    = local.gateway.port
  to_port                      = local.gateway.port
}

resource "aws_lb" "gateway" {
  count = var.load_balancer ? 1 : 0

  name                             = local.site
  load_balancer_type               = "network"
  internal                         = var.internal
  subnets                          = values(var.subnets)
  security_groups                  = [aws_security_group.load_balancer[0].id]
  enable_cross_zone_load_balancing = true
}

resource "aws_lb_target_group" "gateway" {
  count = var.load_balancer ? 1 : 0

  name     = local.site
  vpc_id   = var.vpc_id
  protocol = "TCP"
  port     = local.gateway.port
  # With the address of the caller, functions could not call the gateway of their own machine.
  preserve_client_ip = false

  health_check {
    protocol = "HTTPS"
    path     = var.settings.health_check_path
    interval = 10
  }
}

resource "aws_lb_target_group_attachment" "gateway" {
  for_each = local.gateways

  target_group_arn = aws_lb_target_group.gateway[0].arn
  target_id        = aws_instance.machine[each.key].id
}

resource "aws_lb_listener" "gateway" {
  count = var.load_balancer ? 1 : 0

  load_balancer_arn = aws_lb.gateway[0].arn
  protocol          = "TCP"
  port              = local.gateway.port

  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.gateway[0].arn
  }
}
