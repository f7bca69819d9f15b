module flocktime

go 1.27
