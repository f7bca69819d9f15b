module flocktime

go 1.22
