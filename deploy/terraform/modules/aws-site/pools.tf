# Nodes whose number follows the load. A new one counts once it has joined its zone, and an old one drains first.
locals {
  join_seconds = 600
  lifecycle    = file("${path.module}/lifecycle.sh") # any change of it replaces the nodes of all pools

  pool_boot = { for zone in keys(var.pools) : zone => yamldecode(var.settings.pools[zone].cloud_init) }
  pool_cloud_init = { for zone, boot in local.pool_boot : zone => "#cloud-config\n${yamlencode(merge(boot, {
    write_files = concat(boot.write_files, [
      { path = "/usr/local/sbin/rubato-lifecycle", permissions = "0700", content = local.lifecycle },
      { path = "/etc/systemd/system/rubato-lifecycle.service", content = <<-X
        [Unit]
        Description=Lifecycle hooks of this node's Auto Scaling group
        [Service]
        Environment=GROUP=${local.cluster}-${zone} JOIN_SECONDS=${local.join_seconds}
        Environment=AWS_REGION=${data.aws_region.here.region}
        ExecStart=/usr/local/sbin/rubato-lifecycle
        StandardError=journal+console
        StateDirectory=rubato-lifecycle
        Restart=on-failure
        RestartSec=10
        [Install]
        WantedBy=multi-user.target
        X
      },
    ])
    # First, so that it also runs if the installation fails or hangs.
    runcmd = concat(["systemctl enable --now --no-block rubato-lifecycle.service"], boot.runcmd)
  }))}" }
}

resource "aws_launch_template" "pool" {
  for_each = var.pools

  name                   = "${local.cluster}-${each.key}"
  image_id               = terraform_data.image.output
  instance_type          = each.value.instance_type
  vpc_security_group_ids = [aws_security_group.role["node"].id]
  user_data              = base64encode(local.pool_cloud_init[each.key])

  iam_instance_profile {
    name = aws_iam_instance_profile.machine["pool-${each.key}"].name
  }
  metadata_options {
    http_tokens = "required"
  }
  block_device_mappings {
    device_name = "/dev/xvda"
    ebs {
      encrypted   = true
      volume_type = var.disk_type
      volume_size = each.value.disk_gb
    }
  }
}

resource "aws_autoscaling_group" "pool" {
  for_each = var.pools

  name                = "${local.cluster}-${each.key}"
  min_size            = each.value.min
  max_size            = each.value.max
  vpc_zone_identifier = values(var.subnets)

  launch_template {
    id      = aws_launch_template.pool[each.key].id
    version = aws_launch_template.pool[each.key].latest_version
  }
  instance_refresh {
    strategy = "Rolling"
    # Launch before terminating. The warm-up outlasts a successor that powers off because it has not joined.
    preferences {
      min_healthy_percentage = 100
      max_healthy_percentage = 200
      instance_warmup        = local.join_seconds + 300
    }
  }
  tag {
    key                 = "Name"
    value               = "${local.cluster}-${each.key}"
    propagate_at_launch = true
  }
}

# These are separate resources, since an initial_lifecycle_hook would replace an existing group.
resource "aws_autoscaling_lifecycle_hook" "join" {
  for_each = var.pools

  name                   = "join"
  autoscaling_group_name = aws_autoscaling_group.pool[each.key].name
  lifecycle_transition   = "autoscaling:EC2_INSTANCE_LAUNCHING"
  heartbeat_timeout      = local.join_seconds + 120
  default_result         = "ABANDON"
}

resource "aws_autoscaling_lifecycle_hook" "drain" {
  for_each = var.pools

  name                   = "drain"
  autoscaling_group_name = aws_autoscaling_group.pool[each.key].name
  lifecycle_transition   = "autoscaling:EC2_INSTANCE_TERMINATING"
  heartbeat_timeout      = 180 # rubato.service stops within 120 s
  default_result         = "CONTINUE"
}

resource "aws_iam_role_policy" "hooks" {
  for_each = var.pools

  name = "hooks"
  role = aws_iam_role.machine["pool-${each.key}"].name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect   = "Allow"
      Action   = "autoscaling:CompleteLifecycleAction"
      Resource = aws_autoscaling_group.pool[each.key].arn
    }]
  })
}

resource "aws_autoscaling_policy" "pool" {
  for_each = var.pools

  name                   = "load"
  autoscaling_group_name = aws_autoscaling_group.pool[each.key].name
  policy_type            = "TargetTrackingScaling"

  target_tracking_configuration {
    target_value = each.value.cpu_percent
    predefined_metric_specification {
      predefined_metric_type = "ASGAverageCPUUtilization"
    }
  }
}
